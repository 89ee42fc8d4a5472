/** A transaction deletes the expired keys that its compares of ranges take for missing. */

import test from 'ava';
import { decodeCommand, encodeCommand } from '../../state-machine/codec/commands.js';
import { formatOf } from '../../state-machine/commands.js';
import type { CompareTxnCommand } from '../../state-machine/compare-txn.js';
import { COMPARED_EXPIRIES_MAX } from '../../state-machine/kv/operations/txn-view.js';
import { FIRST_FORMAT } from '../../state-machine/kv/state-format.js';
import { longTest } from '../support/size.js';
import { Machine } from './machine.js';

const NOW_MS = 1000;
const RANGE = { start: 'holds/', end: 'holds0' };

const set = (key: string, value = Buffer.from('v')) => ({ op: 'set', key, value }) as const;
const keysOf = (machine: Machine): string[] => machine.entries().map(({ key }) => key);

const CLOSE: CompareTxnCommand = {
  op: 'compare-txn',
  compares: [{ ...RANGE, target: 'count', operator: '=', operand: 0 }],
  then: [set('closed')],
  else: [],
};

function withExpired(keys: readonly string[], machine = new Machine(), value?: Buffer<ArrayBuffer>): Machine {
  machine.apply(0, ...keys.map((key) => ({ ...set(key, value), ttlMs: NOW_MS })));
  return machine;
}

test('each kind of compare deletes the expired keys of its range, and no others', (t) => {
  for (const compare of [
    { target: 'count', operand: 0 },
    { target: 'version', operand: 0 },
    { target: 'value', operand: Buffer.from('v') },
  ] as const) {
    const machine = withExpired(['holds/1', 'holds/2', 'other']);
    const compares = [{ ...RANGE, operator: '=', ...compare }] as const;
    machine.apply(NOW_MS, { ...CLOSE, compares, else: CLOSE.then });
    t.deepEqual(keysOf(machine), ['closed', 'other'], compare.target);
  }
});

test("state format 13 and etcd's transactions only skip expired keys", (t) => {
  const skipping = { skipsExpired: true, ...CLOSE };
  t.is(formatOf(skipping), FIRST_FORMAT.rangeExpiry);
  t.like(decodeCommand(encodeCommand(skipping)), { skipsExpired: true });
  for (const [machine, txn] of [
    [new Machine(FIRST_FORMAT.rangeExpiry - 1), CLOSE],
    [new Machine(), skipping],
  ] as const) {
    t.like(withExpired(['holds/1'], machine).apply(NOW_MS, txn), [{ succeeded: true }]);
    t.deepEqual(keysOf(machine), ['closed', 'holds/1']);
  }
});

longTest('with too many expired keys nothing is applied, and a retry in the session succeeds', (t) => {
  const keys = Array.from({ length: COMPARED_EXPIRIES_MAX + 1 }, (_, at) => `holds/${at}`);
  const machine = withExpired(keys);
  const session = { clientId: machine.register(0, 2 * NOW_MS), seq: 0, lowestPending: 0 };
  t.deepEqual(machine.apply(NOW_MS, { session, ...CLOSE }), [{ status: 'expiry-backlog' }]);
  t.is(keysOf(machine).length, keys.length);
  machine.apply(NOW_MS, { op: 'expire-keys', keys: [{ key: 'holds/0', revision: 1 }] });
  t.like(machine.apply(NOW_MS, { session, ...CLOSE }), [{ succeeded: true }]);
  t.deepEqual(keysOf(machine), ['closed']);
});

test('the values that a history rule would have to copy count toward that limit', (t) => {
  const machine = new Machine();
  machine.apply(0, { op: 'set-keep-rule', prefix: 'holds/' });
  withExpired(['holds/1', 'holds/2'], machine, Buffer.alloc(1 << 20));
  t.deepEqual(machine.apply(NOW_MS, CLOSE), [{ status: 'expiry-backlog' }]);
});
