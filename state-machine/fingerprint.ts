import type { Write } from './kv/commands/command.js';
import { hashBytes, hashNumber, hashString, type ChainState } from './kv/hash-chain.js';
import { encodeCommand } from './codec/commands.js';
import type { Update } from './command.js';
import { findFirstLayout } from './first-layouts.js';
import { withoutHints } from './hints.js';

/**
 * Distinguishes two updates that a client sent under the same number by mistake: 53 bits of a hash
 * over everything but session, stamp and hints, which differ between attempts. It is no defence
 * against malice: anyone who can use a session can write in its name anyway.
 */
export function fingerprintOf(update: Update): number {
  const hash: ChainState = { a: 0, b: 0 };
  if ((update.op === 'set' || update.op === 'delete') && findFirstLayout(update) !== undefined)
    hashWrite(hash, update);
  else {
    const { session, ...untagged } = withoutHints(update);
    hashBytes(hash, encodeCommand(untagged));
  }
  return (hash.a >>> 11) * 2 ** 32 + (hash.b >>> 0);
}

/** Field by field; as the fingerprint is part of the state, this can't change. */
function hashWrite(hash: ChainState, write: Write): void {
  const { key, ifRevision, ifExists } = write;
  const ttlMs = write.op === 'set' ? write.ttlMs : undefined;
  const lease = write.op === 'set' ? write.lease : undefined;
  const ifAbsent = write.op === 'set' && write.ifAbsent === true;
  const fields =
    (write.op === 'set' ? 1 : 0) |
    (ifRevision === undefined ? 0 : 2) |
    (ttlMs === undefined ? 0 : 4) |
    (ifAbsent ? 8 : 0) |
    (ifExists === true ? 16 : 0) |
    (lease === undefined ? 0 : 32) |
    (write.op === 'set' && write.keepTtl === true ? 64 : 0);
  hashNumber(hash, fields);
  if (ifRevision !== undefined) hashNumber(hash, ifRevision);
  if (ttlMs !== undefined) hashNumber(hash, ttlMs);
  if (typeof lease === 'number') hashNumber(hash, lease);
  if (typeof lease === 'bigint') hashString(hash, String(lease));
  hashString(hash, key);
  if (write.op === 'set') hashBytes(hash, write.value);
}
