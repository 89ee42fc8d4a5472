/** `cluster.reclaim`: any node passes an administrator's request on to the member that it names. */

import { z } from 'zod';
import type { ReclaimRequest, ReclaimResponse } from '../../../api/reclaim.js';
import { ServiceError } from '../../../api/service-error.js';
import { messageOf } from '../../../configs/problem.js';
import type { NodeId } from '../../../membership/configuration.js';
import type { Reclaimer } from '../../node/maintenance/reclaimer.js';
import type { Methods } from '../connection/rpc-server.js';
import type { ControlClient } from '../control-client.js';
import { identifiedMethod, type Roster } from './identity.js';

const METHOD = 'cluster.reclaim';
const TIMEOUT_MS = 3_000;

const shape = { start: z.strictObject({ keepHistory: z.boolean().optional() }).optional() };

/** See `Reclaimer.report`. */
export type Reclaim = (member: NodeId, start?: ReclaimRequest) => Promise<ReclaimResponse>;

export interface ReclaimParts {
  readonly roster: Roster;
  readonly control: Pick<ControlClient, 'call'>;
  /** Undefined while the node is starting. */
  readonly reclaimer: () => Pick<Reclaimer, 'report'> | undefined;
}

export function reclaimMethods(parts: ReclaimParts): Methods {
  return { [METHOD]: identifiedMethod(parts.roster, shape, ({ start }) => reportOwn(parts, start)) };
}

function reportOwn({ reclaimer }: ReclaimParts, start: ReclaimRequest | undefined) {
  const running = reclaimer();
  if (running === undefined) throw new ServiceError('no-leader', 'the node is still starting');
  return running.report(start);
}

export function createReclaim(parts: ReclaimParts): Reclaim {
  const { roster, control } = parts;
  return async (member, start) => {
    if (member === roster.self().id) return reportOwn(parts, start);
    if (roster.peerIncarnation(member) === undefined)
      throw new ServiceError('membership-conflict', `${member} is not a member; kv members lists them`);
    try {
      return (await control.call(member, METHOD, { start }, TIMEOUT_MS)) as ReclaimResponse;
    } catch (error) {
      throw new ServiceError('timeout', `${member} is not responding: ${messageOf(error)}`, { cause: error });
    }
  };
}
