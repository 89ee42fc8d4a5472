/** What the codec adds to protobufjs: exact ids, and messages in pieces. */

import test from 'ava';
import fc from 'fast-check';
import { decode, encode, encodeInPieces } from '../../../api/etcd/codec.js';
import { toJson } from '../../../server/etcd/protocol/gateway/json.js';

const OPTIONS = { seed: 44, numRuns: 100 };

test('a list that is encoded in pieces is received as one, also inside a transaction', (t) => {
  const keyValue = fc.record({ key: fc.uint8Array({ minLength: 1 }), version: fc.nat() });
  fc.assert(
    fc.property(fc.array(fc.array(keyValue)), ([first = [], ...pages]) => {
      const whole = { count: 7, kvs: [...first, ...pages.flat()] };
      const pieces = pages.map((kvs) => encode('RangeResponse', { kvs }));
      const inPieces = { count: 7, kvs: first, pieces };
      const expected = toJson('RangeResponse', whole);
      const sent = encodeInPieces('RangeResponse', inPieces);
      t.true(
        pieces.every((piece) => sent.includes(piece)),
        'no piece is copied',
      );
      t.deepEqual(toJson('RangeResponse', decode('RangeResponse', Buffer.concat(sent))), expected);
      t.deepEqual(toJson('RangeResponse', inPieces), expected);
      const txn = encode('TxnResponse', { responses: [{ response_range: inPieces }] });
      t.deepEqual(toJson('TxnResponse', decode('TxnResponse', txn)), {
        responses: [{ response_range: expected }],
      });
    }),
    OPTIONS,
  );
});
