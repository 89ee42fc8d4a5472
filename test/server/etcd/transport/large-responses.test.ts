/** Large responses to transactions that end in the same turn, each on its own connection. */

import { PassThrough } from 'node:stream';
import test from 'ava';
import { Charge, MemoryBudget } from '../../../../server/common/memory-budget.js';
import { respondTimeSliced, type Exchange } from '../../../../server/etcd/protocol/exchange.js';
import type { Method } from '../../../../server/etcd/protocol/methods.js';

const MIB = 1024 * 1024;
const TXN = { name: 'etcdserverpb.KV/Txn', rights: 'read' } as Method;
const RESPONSE = { responses: [{ response_range: { kvs: [{ value: Buffer.alloc(MIB) }] } }] };

test('responses that leave at once close no connection, although together they exceed the pool', (t) => {
  const budget = new MemoryBudget({ poolBytes: 8 * MIB });
  const connections = Array.from({ length: 30 }, () => new PassThrough());
  for (const connection of connections) {
    const responseCharge = new Charge(budget.open(connection));
    const exchange = { responseCharge, respond: () => responseCharge.release() } as unknown as Exchange;
    t.is(respondTimeSliced(exchange, TXN, RESPONSE), undefined, 'it does not wait');
  }
  t.false(connections.some(({ destroyed }) => destroyed));
});
