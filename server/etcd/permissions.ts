/** Converts between etcd's permissions and the rules of a role. */

import { bytesOfKey } from '../../api/byte-keys.js';
import type { AccessRule, RangeRule } from '../../api/types.js';
import { compareKeys, type KeyRange } from '../../state-machine/kv/key-order.js';
import { EVERY_KEY, KeyRights } from '../access/key-rights.js';
import { ZERO, toRuleKeys } from '../../api/etcd/rule-keys.js';
import { ENUMS, type Message, type Received } from '../../api/etcd/messages.js';
import { EtcdError } from './protocol/status.js';

const { READ, WRITE, READWRITE } = ENUMS.PermissionType;

export function invalidAuthManagement(): EtcdError {
  return new EtcdError('INVALID_ARGUMENT', 'etcdserver: invalid auth management');
}

/** Throws for a permission that etcd refuses. */
export function checkPermission(
  permission: Received<'Permission'> | null,
): asserts permission is Received<'Permission'> {
  if (permission === null) throw new EtcdError('INVALID_ARGUMENT', 'etcdserver: permission not given');
  const { permType, key, range_end: rangeEnd } = permission;
  const keys = toRuleKeys(key, rangeEnd);
  const isEmpty = 'start' in keys && keys.end !== undefined && compareKeys(keys.start, keys.end) >= 0;
  // An empty key without an end also stands for all keys.
  const lacksKey = key.length === 0 && !('start' in keys && keys.end === undefined);
  if (isEmpty || lacksKey || permType < READ || permType > READWRITE) throw invalidAuthManagement();
}

export function toRangeRule({ permType, key, range_end: rangeEnd }: Received<'Permission'>): RangeRule {
  if (permType === WRITE)
    throw new EtcdError(
      'UNIMPLEMENTED',
      'quorumkv: write permission always includes read; grant readwrite instead',
    );
  return { ...toRuleKeys(key, rangeEnd), right: permType === READ ? 'read' : 'write' };
}

/** Sorted by their keys. Rules for prefixes become the ranges that they allow together. */
export function toPermissions(role: {
  readonly rules: readonly AccessRule[];
  readonly ranges?: readonly RangeRule[];
}): Message<'Permission'>[] {
  const rights = new KeyRights(role.rules);
  const writable = rights.partsOf('write', EVERY_KEY);
  const readable = rights
    .partsOf('read', EVERY_KEY)
    .filter(({ start, end }) => !writable.some((part) => part.start === start && part.end === end));
  const toRule = (right: RangeRule['right'], { start = '', end }: KeyRange): RangeRule => ({
    start,
    end,
    right,
  });
  return [
    ...readable.map((part) => toRule('read', part)),
    ...writable.map((part) => toRule('write', part)),
    ...(role.ranges ?? []),
  ]
    .map(toPermission)
    .sort((a, b) => Buffer.compare(a.key, b.key));
}

function toPermission(rule: RangeRule) {
  const permType = rule.right === 'read' ? READ : READWRITE;
  if ('key' in rule) return { permType, key: bytesOfKey(rule.key) };
  return { permType, key: bytesOfKey(rule.start || ZERO), range_end: bytesOfKey(rule.end ?? ZERO) };
}
