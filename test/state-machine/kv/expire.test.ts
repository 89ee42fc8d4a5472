/** What the model of `apply.test.ts` does not cover: leases, versions, and sessions. */

import test from 'ava';
import { accessOf, formatOf } from '../../../state-machine/commands.js';
import type { ExpireCommand } from '../../../state-machine/kv/commands/command.js';
import { keyRow } from '../../../state-machine/kv/key-order.js';
import { decodeMetadata, leaseOf } from '../../../state-machine/kv/layout/records.js';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import { FIRST_TTL_MS } from '../../../state-machine/kv/layout/deadlines.js';
import { Machine } from '../machine.js';

const SET = { op: 'set', key: 'k', value: Buffer.from('v') } as const;

function expire(options: Partial<ExpireCommand> = {}): ExpireCommand {
  return { op: 'expire', key: 'k', ...options };
}

test('expire writes the next version of a key, which stays attached to its lease', (t) => {
  const machine = new Machine();
  machine.apply(0, { op: 'grant-lease', id: 7, ttlMs: 1000 }, { ...SET, lease: 7 });
  machine.apply(10, expire({ ttlMs: 5000 }), expire());
  const record = machine.rows.get(keyRow('k'))!;
  t.is(leaseOf(record), 7);
  t.like(decodeMetadata(record), { version: 3, created: { revision: 2 } });
  t.like(machine.apply(20, { op: 'end-lease', id: 7, isExpired: false }), [{ deleted: 1 }]);
  t.deepEqual(machine.entries(), []);
});

test('an expiry that the leader has proposed already spares a key that got more time', (t) => {
  const machine = new Machine();
  machine.apply(0, { ...SET, ttlMs: 100 });
  machine.apply(99, expire({ ttlMs: 100 }));
  t.like(machine.apply(100, { op: 'expire-keys', keys: [{ key: 'k', revision: 1 }] }), [{ count: 0 }]);
  t.like(machine.entries(), [{ deadlineMs: FIRST_TTL_MS + 199 }]);
});

test('expire does not bring back a key whose time is up', (t) => {
  const machine = new Machine();
  machine.apply(0, { ...SET, ttlMs: 100 });
  t.deepEqual(machine.apply(100, expire()), [{ status: 'not-found', revision: 2 }]);
  t.deepEqual(machine.entries(), []);
});

test('a repeated expire of a session does not move the deadline again', (t) => {
  const machine = new Machine();
  const session = { clientId: machine.register(0, 60_000), seq: 0, lowestPending: 0 };
  machine.apply(0, SET);
  const first = machine.apply(10, expire({ ttlMs: 100, session }));
  t.deepEqual(machine.apply(50, expire({ ttlMs: 100, session })), first);
  t.like(machine.entries(), [{ deadlineMs: FIRST_TTL_MS + 110, revision: 3 }]);
  t.deepEqual(machine.apply(50, expire({ session })), [{ status: 'session-conflict' }]);
});

test('expire needs the right to write its key, and a cluster that is upgraded', (t) => {
  t.like(accessOf(expire()), { keys: [{ right: 'write', keys: { key: 'k' } }], leases: [] });
  t.true(formatOf(expire()) > FIRST_FORMAT.increment);
});
