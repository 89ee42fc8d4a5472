/** The binary form of pipelines. */

import test from 'ava';
import fc from 'fast-check';
import { PIPELINE_OPS_MAX, SESSION_WINDOW } from '../../../api/limits.js';
import { OP_KINDS, type OpKind, BinaryWriter } from '../../../api/pipeline-codec.js';
import type { PipelineResponse } from '../../../api/types.js';
import { bySize, longTest } from '../../support/size.js';
import { type Node, VALUE_BYTES_MAX, assertProblem, postJson, startNode } from './harness.js';
import { type JsonOp, jsonResults, encodeOps, sessionOf } from './binary-pipeline.js';

function post(node: Node, body: Buffer): Promise<Response> {
  const headers = { 'Content-Type': 'application/octet-stream' };
  return fetch(`${node.url}/pipeline`, { method: 'POST', headers, body });
}

async function results(response: Response): Promise<unknown[]> {
  if (response.status !== 200) throw new Error(await response.text());
  return jsonResults(Buffer.from(await response.arrayBuffer()));
}

interface JsonResult {
  readonly status: number;
  readonly result?: {
    readonly revision: string;
    readonly value?: string;
    readonly valueBase64?: string;
    readonly ttlMs?: number;
  };
  readonly error?: { readonly code: string; readonly field?: string };
}

/** The parts that both formats have in common. */
function comparable(found: unknown): unknown {
  const { status, result, error } = found as JsonResult;
  // The field of an error differs: `ops.0.key` in JSON is the body itself in the binary form.
  return error === undefined
    ? [status, result?.revision, result?.value, result?.valueBase64, result?.ttlMs]
    : [status, error.code];
}

const session = fc.nat(3).map(sessionOf);
const key = fc.constantFrom('a', 'b', 'é', '\ufffd');
const value = fc.constantFrom('', 'v', 'é', '\ufffd', '\ufeff');
/** Operations that have a binary kind of their own, and others. */
const operation: fc.Arbitrary<JsonOp> = fc.oneof(
  fc.record({ op: fc.constant('set'), key, value, session }),
  fc.record({ op: fc.constant('delete'), key, session }),
  fc.record({ op: fc.constant('get'), key }),
  fc.record(
    {
      op: fc.constantFrom('set', 'get', 'delete', 'put'),
      key: fc.oneof(key, fc.constantFrom('', 'k'.repeat(4097))),
      value: fc.oneof(value, fc.constant('v'.repeat(VALUE_BYTES_MAX + 1))),
      session,
      ttlMs: fc.constantFrom(1000, 0),
      ifRevision: fc.constantFrom('4', '5', 'x'),
      valueBase64: fc.constantFrom('/w==', 'x'),
    },
    { requiredKeys: ['op', 'key'] },
  ),
);

/** A value that is not UTF-8. */
const BINARY_VALUE = [
  { op: 'set', key: 'a', valueBase64: '/w==' },
  { op: 'get', key: 'a' },
];

test('a binary pipeline has the same results as the same one in JSON', async (t) => {
  const [asBytes, asJson] = [await startNode(t), await startNode(t)];
  await fc.assert(
    fc.asyncProperty(fc.array(operation, { maxLength: 8 }), async (ops) => {
      const found = await results(await post(asBytes, encodeOps(ops)));
      const answer = (await (await postJson(`${asJson.url}/pipeline`, { ops })).json()) as PipelineResponse;
      t.deepEqual(found.map(comparable), answer.results.map(comparable));
      const [given, expected] = [asBytes, asJson].map(({ service }) => service.callsOf('pipeline').at(-1));
      t.deepEqual(given?.slice(0, 2), expected?.slice(0, 2));
      t.deepEqual(await asBytes.service.entries(), await asJson.service.entries());
    }),
    { numRuns: bySize({ short: 40, long: 200 }), examples: [[BINARY_VALUE]] },
  );
  t.true(asBytes.service.callsOf('pipeline').flatMap(([ops]) => ops).length > 100);
});

test('values are any bytes, and returned unchanged', async (t) => {
  const node = await startNode(t);
  const writer = new BinaryWriter();
  const clientId = await node.service.openSession();
  writer.session(clientId, 1);
  const value = Buffer.from([0xff, 0, 0xfe]);
  writer.op(OP_KINDS.set, 2, 'raw', value);
  t.like(await results(await post(node, Buffer.from(writer.end()))), [{ status: 200 }]);
  t.deepEqual((await node.service.entries()).get('raw')?.value, value);
  const answer = await post(node, encodeOps([{ op: 'get', key: 'raw' }]));
  t.is(answer.headers.get('content-type'), 'application/octet-stream');
  t.deepEqual(Buffer.from(await answer.arrayBuffer()).subarray(-3), value);
  t.like(node.service.callsOf('pipeline')[0]?.[0][0], { session: { clientId, seq: 3, lowestPending: 1 } });
});

longTest('an invalid binary pipeline is refused as a whole', async (t) => {
  const node = await startNode(t);
  const whole = encodeOps([
    { op: 'set', key: 'a', value: 'v', session: sessionOf(0) },
    { op: 'get', key: 'b' },
  ]);
  for (let end = 0; end < whole.length; end += 1) {
    // Cut off between two operations, it is a shorter one.
    const isWhole = end === 16 || end === 16 + 9 + 2;
    const response = await post(node, whole.subarray(0, end));
    if (isWhole) t.is(response.status, 200);
    else await assertProblem(t, response, 400, 'bad-request', 'body');
  }
  const session = new BinaryWriter();
  session.session(2 ** 53, 0);
  await assertProblem(t, await post(node, Buffer.from(session.end())), 400, 'bad-request', 'body');
  const get = { op: 'get', key: 'k' };
  const long = encodeOps(Array.from({ length: PIPELINE_OPS_MAX + 1 }, () => get));
  await assertProblem(t, await post(node, long), 400, 'bad-request', 'body');
  t.deepEqual(
    node.service
      .callsOf('pipeline')
      .flatMap(([ops]) => ops)
      .map((op) => 'key' in op && op.key),
    ['a'],
  );
  t.is(
    (await results(await post(node, encodeOps(Array(PIPELINE_OPS_MAX).fill(get))))).length,
    PIPELINE_OPS_MAX,
  );
});

test('an invalid operation fails, with later ones on its key', async (t) => {
  const node = await startNode(t);
  const writer = new BinaryWriter();
  writer.session(7, 1);
  writer.op(OP_KINDS.set, SESSION_WINDOW, 'a', 'v');
  writer.op(OP_KINDS.get, 0, 'a', '');
  writer.op(9 as OpKind, 0, 'b', '');
  writer.op(OP_KINDS.json, 0, 'c', '{"op":"get","key":"d"}');
  writer.op(OP_KINDS.json, 0, 'd', 'nonsense');
  writer.op(OP_KINDS.get, 0, 'fine', '');
  writer.op(OP_KINDS.get, 0, 'X', '');
  const body = Buffer.from(writer.end());
  body[body.length - 1] = 0xff;
  const found = (await results(await post(node, body))) as JsonResult[];
  t.deepEqual(
    found.map(({ error }) => [error?.code, error?.field]),
    [
      ['bad-request', 'ops.0.session'],
      ['bad-request', 'ops.1.key'],
      ['bad-request', 'ops.2.op'],
      ['bad-request', 'ops.3.key'],
      ['bad-json', 'ops.4.body'],
      ['key-not-found', undefined],
      ['bad-request', 'ops.6.key'],
    ],
  );
  t.deepEqual(
    node.service
      .callsOf('pipeline')
      .flatMap(([ops]) => ops)
      .map((op) => 'key' in op && op.key),
    ['fine'],
  );
});

test('all operations together hold no more JSON values than one body may', async (t) => {
  const node = await startNode(t);
  const send = (ops: number) => {
    const writer = new BinaryWriter();
    writer.session(7, 1);
    for (let at = 0; at < ops; at += 1)
      writer.op(OP_KINDS.json, 0, `k${at}`, `{"op":[${'0,'.repeat(1022)}0]}`);
    return post(node, Buffer.from(writer.end()));
  };
  t.is(((await results(await send(32))) as JsonResult[])[31]?.error?.field, 'ops.31.op');
  await assertProblem(t, await send(33), 400, 'bad-request', 'body');
});

test('random bytes are refused, or a valid pipeline; never a 500', async (t) => {
  const node = await startNode(t);
  const op = fc
    .tuple(fc.nat(4), fc.nat(3), fc.uint8Array({ maxLength: 3 }), fc.uint8Array({ maxLength: 3 }))
    .map(([kind, number, key, value]) => {
      const head = Buffer.from([kind, 0, number, 0, key.length, 0, 0, 0, value.length]);
      return Buffer.concat([head, key, value]);
    });
  const body = fc
    .tuple(fc.array(op, { maxLength: 4 }), fc.uint8Array({ maxLength: 4 }))
    .map(([ops, rest]) => Buffer.concat([Buffer.alloc(16), ...ops, rest]));
  await fc.assert(
    fc.asyncProperty(body, async (bytes) => {
      const response = await post(node, bytes);
      t.true([200, 400].includes(response.status), await response.text());
    }),
    { numRuns: bySize({ short: 30, long: 300 }) },
  );
});
