/** The simulator's check that no key expires early. */

import test from 'ava';
import { Replay } from '../../../apps/testing/invariants/replay.js';
import { encodeCommand, writeStamp } from '../../../state-machine/codec/commands.js';
import type { Command } from '../../../state-machine/command.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';

const EPOCH_MS = Date.UTC(2027, 0);
const TTL_MS = 10_000;

/**
 * Sets a key at the true time `setMs`, while the time of day is still at 0. The time of day then
 * steps forward by 4 s, and the key expires at the true time `expiredMs`.
 */
function expire(setMs: number, expiredMs: number): void {
  const replay = new Replay();
  const apply = (command: Command, stampMs: number, nowMs: number) => {
    const data = encodeCommand(command);
    writeStamp(data, stampMs);
    replay.apply({ index: replay.index + 1, term: 1, type: 'command', data }, nowMs);
  };
  apply({ op: 'upgrade', format: STATE_FORMAT, wallClockOffsetMs: EPOCH_MS }, 0, 0);
  replay.expectTtl('v', TTL_MS, setMs, EPOCH_MS + setMs);
  apply({ op: 'set', key: 'k', value: Buffer.from('v'), ttlMs: TTL_MS }, 0, setMs);
  apply({ op: 'wall-clock', offsetMs: EPOCH_MS + 4000 }, 0, setMs + 4000);
  apply({ op: 'expire-keys', keys: [{ key: 'k', revision: 2 }] }, TTL_MS - 4000, expiredMs);
}

test('the replay counts an outage once towards a TTL, and only if it follows the write', (t) => {
  const early = { message: /has a TTL of 10000 ms, but expired within/ };
  t.notThrows(() => expire(0, TTL_MS));
  t.notThrows(() => expire(900, TTL_MS));
  t.throws(() => expire(0, TTL_MS - 3000), early);
  t.throws(() => expire(4000, TTL_MS), early);
});
