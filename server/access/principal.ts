/** An authenticated client, with its rights and limits. */

import type { RequiredRights } from '../../api/operations/operation.js';
import type { Rights } from '../../configs/config.js';
import { EVERY_KEY, KeyRights } from './key-rights.js';
import type { UserLimits } from './records.js';

export interface Principal {
  /** For the log, the audit trail and the rate limit. */
  readonly name: string;
  readonly keys: KeyRights;
  /** May change members, users and roles, and take backups. */
  readonly isAdmin: boolean;
  /** Set for a token of `auth.clients`, whose rights also depend on the route. */
  readonly level?: Rights;
  /** Another node, which is exempt from the rate limit. */
  readonly isPeer?: boolean;
  /** This user's own limits, which override the node's settings of the same names. */
  readonly limits?: UserLimits;
  /** When the token of a login expires, in Unix time; other credentials don't expire. */
  readonly expiresMs?: number;
}

/** Whether both are the same client, and `one` may do everything that `other` may. */
export function includesRights(one: Principal, other: Principal): boolean {
  return one.name === other.name && (one.isAdmin || (!other.isAdmin && one.keys.includes(other.keys)));
}

export function haveSameRights(one: Principal | undefined, other: Principal | undefined): boolean {
  if (one === undefined || other === undefined) return one === other;
  return includesRights(one, other) && includesRights(other, one);
}

const READS_ALL = new KeyRights([{ prefix: '', right: 'read' }]);
const WRITES_ALL = new KeyRights([{ prefix: '', right: 'write' }]);
const KEYS_BY_LEVEL = { metrics: new KeyRights([]), read: READS_ALL, write: WRITES_ALL, admin: WRITES_ALL };

/** The value of `KV-Readable`. Without a principal, the client needs no credentials. */
export function digestReadable(principal: Principal | undefined): string {
  return (principal === undefined || principal.isAdmin ? READS_ALL : principal.keys).readableDigest;
}

/** The principal for a token of the configuration file. */
export function configuredPrincipal(name: string, level: Rights): Principal {
  return { name, level, keys: KEYS_BY_LEVEL[level], isAdmin: level === 'admin' };
}

const LEVELS: readonly Rights[] = ['read', 'write', 'admin'];

/** The level that a token of the configuration needs. */
export function levelFor(required: Exclude<RequiredRights, 'public'>): Rights {
  return required === 'user' || required === 'read-all' ? 'read' : required;
}

/** For `read` and `write`, the service goes on to check each key (`GuardedService`). */
export function hasRights({ level, isAdmin, keys }: Principal, required: RequiredRights): boolean {
  if (required === 'public') return true;
  if (level === 'metrics') return required === 'user';
  if (level !== undefined) return LEVELS.indexOf(level) >= LEVELS.indexOf(levelFor(required));
  if (required === 'admin') return isAdmin;
  return required !== 'read-all' || keys.allows('read', EVERY_KEY);
}
