/** The headers that every answer of a node has. */

import { randomBytes } from 'node:crypto';
import { PATHS } from '../../../api/paths.js';
import { HEADERS } from '../../../api/types.js';
import type { Service } from '../../service/service.js';

/**
 * Stale reads need no leader, and neither do the polls that every waiting SDK client sends during
 * an outage. A TLS handshake for each would take the CPU time that the node needs for an election.
 */
export function keepsConnection(url = ''): boolean {
  return url === PATHS.livez || url === PATHS.members || url.includes('consistency=stale');
}

export function setNodeHeaders(
  res: { setHeader(name: string, value: string): unknown },
  service: Service,
  requestId: string,
  revision = service.revision(),
): void {
  res.setHeader(HEADERS.revision, String(revision));
  res.setHeader(HEADERS.requestId, requestId);
  const clusterId = service.clusterId();
  if (clusterId !== undefined) res.setHeader(HEADERS.cluster, clusterId);
  const format = service.stateFormat();
  if (format !== undefined) res.setHeader(HEADERS.format, String(format));
  const leader = service.leader();
  if (leader !== undefined) res.setHeader(HEADERS.leader, `${leader.id} ${leader.http}`);
  const membersIndex = service.membersIndex();
  if (membersIndex !== undefined) res.setHeader(HEADERS.members, String(membersIndex));
}

const VALID_ID = /^[\w.:/+=@-]{1,128}$/;
const PROCESS_ID = randomBytes(6).toString('hex');
let requestCount = 0;

/** The client's `X-Request-Id` if it is short and printable, else a new one. */
export function requestIdOf(given?: string | string[]): string {
  if (typeof given === 'string' && VALID_ID.test(given)) return given;
  requestCount += 1;
  return `${PROCESS_ID}-${requestCount.toString(36)}`;
}
