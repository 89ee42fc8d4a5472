/** What the codec adds to protobufjs: exact ids, and messages in pieces. */

import { readFileSync } from 'node:fs';
import test from 'ava';
import fc from 'fast-check';
import protobuf from 'protobufjs/light.js';
import { checkProtobuf, decode, encode, encodeInPieces } from '../../../api/etcd/codec.js';
import { toJson } from '../../../server/etcd/protocol/gateway/json.js';
import { longTest } from '../../support/size.js';

const OPTIONS = { seed: 44, numRuns: 100 };

longTest('a list that is encoded in pieces is received as one, also inside a transaction', (t) => {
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

test('ids keep all their bits, and other integers are numbers', (t) => {
  for (const ID of [1, Number.MAX_SAFE_INTEGER, 2n ** 63n - 1n, -(2n ** 63n)])
    t.like(decode('LeaseGrantRequest', encode('LeaseGrantRequest', { ID, TTL: 2 ** 40 })), {
      ID,
      TTL: 2 ** 40,
    });
});

test('the limit on fields counts those of inner messages', (t) => {
  const bytes = encode('RangeResponse', { kvs: [{ version: 1 }, { version: 2 }] });
  const createError = () => new RangeError('too many');
  t.notThrows(() => decode('RangeResponse', bytes, { fieldsMax: 4, createError }));
  t.throws(() => decode('RangeResponse', bytes, { fieldsMax: 3, createError }), { name: 'RangeError' });
});

test.serial('a version of protobufjs that would bypass the limit on fields is refused', async (t) => {
  t.notThrows(checkProtobuf);
  const { prototype } = protobuf.Type;
  const original = Object.getOwnPropertyDescriptor(prototype, 'setup')!;
  t.teardown(() => void Object.defineProperty(prototype, 'setup', original));
  prototype.setup = function (this: protobuf.Type) {
    (original.value as () => void).call(this);
    const decodeFields = this.decode.bind(this);
    this.decode = (reader: protobuf.Reader) => {
      reader.tag = () => protobuf.Reader.prototype.tag.call(reader);
      return decodeFields(reader);
    };
    return this;
  };
  const codec = import.meta.resolve('../../../api/etcd/codec.js');
  const loadedAgain = (await import(`${codec}?again`)) as { checkProtobuf: typeof checkProtobuf };
  const error = t.throws(loadedAgain.checkProtobuf, { message: /can't use this version of protobufjs/ });
  t.regex(String(error.cause), /does not count .* fields/);
});

test('the packages whose internals we use have exact versions', (t) => {
  const manifest = readFileSync(new URL(import.meta.resolve('quorumkv/package.json')), 'utf8');
  const { dependencies, devDependencies } = JSON.parse(manifest) as Record<string, Record<string, string>>;
  const versions = { ...dependencies, ...devDependencies };
  for (const name of ['protobufjs', 'rocksdb-native', 'classic-level', '@photostructure/sqlite', 'koffi'])
    t.regex(versions[name]!, /^\d+\.\d+\.\d+$/, name);
});
