/** What each route needs of its client. */

import { PATHS } from '../../../api/paths.js';
import type { Rights } from '../../../configs/config.js';
import { EVERY_KEY } from '../../access/key-rights.js';
import type { Principal } from '../../access/principal.js';

/**
 * Probes, the document and the console reveal nothing of what is stored, and clients need no
 * credentials for them. The handler of `/rpc` checks the credentials of nodes itself.
 */
const OPEN: ReadonlySet<string> = new Set([
  ...[PATHS.health, PATHS.livez, PATHS.readyz],
  ...[PATHS.openapi, PATHS.console, PATHS.rpc],
]);

/** A backup is all that there is, whoever it belongs to. */
const FOR_ADMINS: ReadonlySet<string> = new Set([PATHS.auth, PATHS.snapshot, '/debug']);

const LEVELS: readonly Rights[] = ['read', 'write', 'admin'];

/** The first part of a path: `/kv` of `/kv/a`. */
function topOf(path: string): string {
  return /^\/[^/]*/.exec(path)?.[0] ?? '';
}

/**
 * What a request needs of its client; undefined: nothing. Every route that changes something and is
 * not named here needs `write`.
 */
export function neededRights(method: string, path: string): Rights | undefined {
  const top = topOf(path);
  if (OPEN.has(top)) return undefined;
  if (FOR_ADMINS.has(top)) return 'admin';
  // Of a pipeline, each operation needs its own.
  if (method === 'GET' || method === 'HEAD' || path === PATHS.pipeline) return 'read';
  return top === '/cluster' ? 'admin' : 'write';
}

/** Routes whose keys are judged one by one (`GuardedService`), with all paths below them. */
const BY_KEY: ReadonlySet<string> = new Set([
  ...[PATHS.get, PATHS.set, PATHS.delete, PATHS.kv, PATHS.txn, PATHS.pipeline],
  ...[PATHS.watch, PATHS.sessions, PATHS.leases],
]);

/** They describe the cluster, and name no key. */
const WITHOUT_KEYS: ReadonlySet<string> = new Set([
  ...[PATHS.status, PATHS.clusterStatus, PATHS.members],
  ...[PATHS.metrics, PATHS.vitals, PATHS.alarms],
]);

/** Whether everybody who is known may read there, whatever their rights. */
export function isForEverybody(path: string): boolean {
  // Of a pipeline, each operation is refused for itself.
  return WITHOUT_KEYS.has(path) || path === PATHS.pipeline;
}

/** Whether the route is open to them; what is not named above takes the right for every key. */
export function mayAsk({ level, isAdmin, keys }: Principal, needed: Rights, path: string): boolean {
  if (level !== undefined) return LEVELS.indexOf(level) >= LEVELS.indexOf(needed);
  if (needed === 'admin') return isAdmin;
  if (BY_KEY.has(topOf(path))) return true;
  return (needed === 'read' && WITHOUT_KEYS.has(path)) || keys.allows(needed, EVERY_KEY);
}
