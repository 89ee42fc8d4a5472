/** `cluster.observe`: requests for the events, vitals and watches of other nodes. */

import { z } from 'zod';
import { PREFIX_DEPTH_MAX } from '../../../api/inspection/prefixes.js';
import { TENANTS_LIMIT_MAX } from '../../../api/inspection/tenants.js';
import { WATCH_CLIENTS_LIMIT_MAX } from '../../../api/inspection/watches.js';
import { EVENTS_LIMIT_MAX } from '../../../api/limits.js';
import type { ClusterObserver, ObserveRequest } from '../../observability/cluster-observer.js';
import { ServiceError } from '../../../api/service-error.js';
import type { ControlClient } from '../control-client.js';
import type { Methods } from '../connection/rpc-server.js';
import { identifiedMethod, type Roster } from './identity.js';

const METHOD = 'cluster.observe';
/** Short, since the user is waiting and can do without one node. */
const TIMEOUT_MS = 1_000;
/** For the reports on load, in which the slowest node matters most. */
const LOAD_TIMEOUT_MS = 1_800;

const requestSchema = z.discriminatedUnion('what', [
  z.strictObject({
    what: z.literal('events'),
    query: z.strictObject({
      limit: z.int().min(1).max(EVENTS_LIMIT_MAX),
      type: z.string().optional(),
      heartbeats: z.boolean().optional(),
      calls: z.boolean().optional(),
      since: z
        .union([z.strictObject({ number: z.int() }), z.strictObject({ timeMs: z.number() })])
        .optional(),
    }),
  }),
  z.strictObject({ what: z.literal('watches'), limit: z.int().min(1).max(WATCH_CLIENTS_LIMIT_MAX) }),
  z.strictObject({ what: z.literal('tenants'), limit: z.int().min(1).max(TENANTS_LIMIT_MAX) }),
  z.strictObject({ what: z.literal('prefixes'), depth: z.int().min(1).max(PREFIX_DEPTH_MAX) }),
  z.strictObject({ what: z.literal('slow-calls') }),
  z.strictObject({ what: z.literal('facts') }),
  z.strictObject({ what: z.literal('backups'), withArchive: z.boolean() }),
  z.strictObject({ what: z.literal('vitals'), sinceMs: z.number() }),
]);

/** Their answers name keys or users, which not every user may see. */
const RESTRICTED: ReadonlySet<string> = new Set(['events', 'watches', 'tenants', 'prefixes', 'slow-calls']);

const shape = { request: requestSchema, authRevision: z.int().nonnegative().optional() };

/** @param readAuthRevision resolves with `AUTH_REVISION_ROW` of this node */
export function observeMethods(
  roster: Roster,
  observer: Pick<ClusterObserver, 'answer'>,
  readAuthRevision: () => Promise<number>,
): Methods {
  return {
    [METHOD]: identifiedMethod(roster, shape, async ({ request, authRevision }) => {
      const answer = await observer.answer(request);
      // The caller may be cut off from the leader, and ask for a user who was deleted.
      if (authRevision !== undefined && (await readAuthRevision()) > authRevision)
        throw new ServiceError(
          'no-quorum',
          'the calling node has not applied the latest change to access rights',
        );
      return answer;
    }),
  };
}

/**
 * @param authRevision as for a command (`state-machine/kv/commands/auth-rows.ts`); absent during
 * the start
 */
export function askObserver(
  control: Pick<ControlClient, 'call'>,
  id: string,
  request: ObserveRequest,
  authRevision?: number,
): Promise<unknown> {
  const isChecked = authRevision !== undefined && RESTRICTED.has(request.what);
  const isAboutLoad = request.what === 'slow-calls' || request.what === 'prefixes';
  const params = { request, ...(isChecked && { authRevision }) };
  return control.call(id, METHOD, params, isAboutLoad ? LOAD_TIMEOUT_MS : TIMEOUT_MS);
}
