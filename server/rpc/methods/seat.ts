/**
 * `raft.seat`: what a member tells one that starts under a new address. Unlike `raft.hello`, it is
 * also answered by a node that waits, and opens no way for Raft messages.
 */

import { z } from 'zod';
import { decodeConfiguration } from '../../../membership/configuration.js';
import type { Methods } from '../connection/rpc-server.js';
import type { ControlClient } from '../control-client.js';

const METHOD = 'raft.seat';
const TIMEOUT_MS = 1000;

const seatSchema = z.object({
  id: z.string(),
  /** The address that it advertises now. */
  raft: z.string(),
  /** The latest one in its log. */
  configuration: z.unknown().transform((value) => decodeConfiguration(Buffer.from(JSON.stringify(value)))),
  /** The new Raft addresses of the members that move with it, until its log has them. */
  movesWith: z.array(z.string()).readonly(),
  /** Set while it waits for its own move to be confirmed. */
  log: z.object({ lastIndex: z.int(), commit: z.int() }).optional(),
});

export type Seat = z.output<typeof seatSchema>;

/** @param seat undefined while this node belongs to no cluster */
export function seatMethods(seat: () => Seat | undefined): Methods {
  return { [METHOD]: () => seat() ?? null };
}

/** Rejects unless a member answers there. */
export async function askForSeat(control: Pick<ControlClient, 'callAddress'>, raft: string): Promise<Seat> {
  return seatSchema.parse(await control.callAddress(raft, METHOD, {}, TIMEOUT_MS));
}
