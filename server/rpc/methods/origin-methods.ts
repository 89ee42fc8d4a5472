/** `cluster.origin`: tells a node that has a backup whether this cluster began with that backup. */

import { z } from 'zod';
import type { Origin } from '../../../persistence/directory/origin.js';
import type { Methods } from '../connection/rpc-server.js';
import type { ControlClient } from '../control-client.js';
import type { Roster } from './identity.js';

const METHOD = 'cluster.origin';
const TIMEOUT_MS = 1000;

const memberSchema = z.object({
  id: z.string(),
  clusterId: z.string(),
  /** As in `Origin`. Absent if the member does not know it. */
  backup: z.string().nullable().optional(),
});

export type MemberOrigin = z.infer<typeof memberSchema>;

export function originMethods(
  roster: Roster,
  readOrigin: (clusterId: string) => Promise<Origin | undefined>,
): Methods {
  return {
    async [METHOD](): Promise<MemberOrigin | null> {
      const clusterId = roster.clusterId();
      if (clusterId === undefined) return null;
      return { id: roster.self().id, clusterId, ...(await readOrigin(clusterId)) };
    },
  };
}

/** Rejects if no member of a cluster answers there. */
export async function askForOrigin(
  control: Pick<ControlClient, 'callAddress'>,
  rpc: string,
): Promise<MemberOrigin> {
  const answer = await control.callAddress(rpc, METHOD, {}, TIMEOUT_MS);
  if (answer === null) throw new Error(`${rpc} does not belong to a cluster yet`);
  return memberSchema.parse(answer);
}
