import test from 'ava';
import fc from 'fast-check';
import { createRights } from '../../../../apps/console/src/access/create-rights.js';
import { rangeOfPrefix } from '../../../../state-machine/kv/key-order.js';
import { EVERY_KEY, KeyRights } from '../../../../server/access/key-rights.js';

/** UTF-16 orders the last two differently from UTF-8; the escaped byte 0xff ends every range. */
const key = fc.string({
  unit: fc.constantFrom('a', 'b', '/', '\u{10feff}', '\uffff', '\u{1f600}'),
  maxLength: 3,
});
const rule = fc.record({ prefix: key, right: fc.constantFrom('read', 'write', 'deny' as const) });

test('the console allows what the node allows', (t) => {
  const property = fc.property(fc.array(rule, { maxLength: 5 }), key, (rules, name) => {
    const keys = new KeyRights(rules);
    const [read, write] = [keys.partsOf('read', EVERY_KEY), keys.partsOf('write', EVERY_KEY)];
    const rights = createRights({ name: 'alice', admin: false, read, write });
    t.deepEqual(
      [rights.readsAll, rights.mayWrite(name), rights.mayWriteBelow(name), rights.mayWriteAll(name)],
      [
        keys.allows('read', EVERY_KEY),
        keys.mayWrite(name),
        keys.partsOf('write', rangeOfPrefix(name)).length > 0,
        keys.allows('write', rangeOfPrefix(name)),
      ],
    );
  });
  fc.assert(property, { seed: 1, numRuns: 500 });
});
