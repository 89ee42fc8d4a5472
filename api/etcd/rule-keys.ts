/** The keys of one of etcd's permissions, as the rule of a role names them. */

import { keyFromBytes } from '../byte-keys.js';
import type { RuleKeys } from '../types.js';

/** As a key, the first one; as the end of a range, none. */
export const ZERO = '\0';

export function toRuleKeys(key: Uint8Array, rangeEnd: Uint8Array): RuleKeys {
  const [first, end] = [keyFromBytes(Buffer.from(key)), keyFromBytes(Buffer.from(rangeEnd))];
  if (end === '') return { key: first };
  // No key is empty, so a range from the first one on is that of the empty prefix.
  const start = first === ZERO ? '' : first;
  return end === ZERO ? { start } : { start, end };
}
