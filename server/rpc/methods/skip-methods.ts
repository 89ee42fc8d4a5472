/** `cluster.skip`: what a member knows of an entry that can't be applied. */

import { z } from 'zod';
import { ENDED_TERMS } from '../../../persistence/log/ended-terms.js';
import { POSITION, SKIPPED, SKIPS } from '../../../persistence/log/skipped-entries.js';
import type { Methods } from '../connection/rpc-server.js';
import type { ControlClient } from '../control-client.js';
import { identifiedMethod, type Roster } from './identity.js';

const METHOD = 'cluster.skip';
const TIMEOUT_MS = 2000;

const schema = SKIPS.extend({
  /** It was asked to skip, and has tried the entries at which it had stopped. */
  hasTried: z.boolean(),
  /** Its state includes the entries up to here. */
  applied: z.int(),
  /** The committed entry that it can't apply: it fails there, or has never received it. */
  blockedAt: SKIPPED.optional(),
  /** The terms of the commands in its log, from that entry on. */
  pendingTerms: z.array(z.int()).optional(),
  endedTerms: ENDED_TERMS.optional(),
  /** Why that entry must not be skipped. */
  objection: z.string().optional(),
  /** The end of its log. */
  last: POSITION.optional(),
  /** It runs as a voter, and so can be elected. */
  mayLead: z.boolean().optional(),
  /** It leads, and has applied all entries of earlier leaders. */
  isServing: z.boolean().optional(),
});

export type SkipReport = z.infer<typeof schema>;

export function skipMethods(roster: Roster, report: () => SkipReport | undefined): Methods {
  return { [METHOD]: identifiedMethod(roster, {}, () => report() ?? null) };
}

/** Undefined if the member does not answer. */
export async function askAboutSkip(
  control: Pick<ControlClient, 'call'>,
  id: string,
): Promise<SkipReport | undefined> {
  return schema.safeParse(await control.call(id, METHOD, {}, TIMEOUT_MS).catch(() => undefined)).data;
}
