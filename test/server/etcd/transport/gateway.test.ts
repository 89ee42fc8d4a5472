/** Streams and long lists as JSON. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { encode } from '../../../../api/etcd/codec.js';
import { toJson } from '../../../../server/etcd/protocol/gateway/json.js';
import { createGateway } from '../../../../server/etcd/protocol/gateway/gateway.js';
import { splitJsonObjects } from '../../../../server/etcd/protocol/gateway/json-stream.js';
import type { Handlers } from '../../../../server/etcd/protocol/methods.js';
import { longTest } from '../../../support/size.js';
import { transportOptions } from './serve.js';

async function serveJson(t: ExecutionContext, handlers: Handlers) {
  const options = await transportOptions(handlers);
  const server = createServer(createGateway({ ...options, crossSite: () => false, infoRoutes: new Map() }));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close().closeAllConnections());
  const base = `http://127.0.0.1:${(server.address() as AddressInfo).port}/v3`;
  const post = (path: string, body: string, headers = {}): Promise<Response> =>
    fetch(`${base}/${path}`, { method: 'POST', body, headers });
  return { post, node: options.node };
}

test('a body is cut into the JSON objects that it holds', (t) => {
  const text = fc.string({ unit: fc.constantFrom('{', '}', '"', '\\', 'ä', ' ') });
  const object = fc.dictionary(text, fc.oneof(text, fc.dictionary(text, fc.array(text))));
  const isRestored = fc.property(
    fc.array(object, { minLength: 1 }),
    fc.constantFrom('', '\r\n'),
    (objects, gap) => {
      const texts = objects.map((one) => JSON.stringify(one));
      const parts = [...splitJsonObjects(Buffer.from(texts.join(gap) + gap))];
      t.deepEqual(
        parts.map((part) => part.toString().trim()),
        texts,
      );
    },
  );
  fc.assert(isRestored, { seed: 43, numRuns: 100 });
  const losesNothing = fc.property(text, (given) => {
    t.is(
      Buffer.concat([...splitJsonObjects(Buffer.from(given))])
        .toString()
        .trim(),
      given.trim(),
    );
  });
  fc.assert(losesNothing, { seed: 43, numRuns: 300 });
});

test('a stream as JSON takes several requests, up to the first malformed one', async (t) => {
  const { post } = await serveJson(t, {
    async 'etcdserverpb.Lease/LeaseKeepAlive'(requests, send) {
      for await (const { ID } of requests) await send({ ID });
    },
  });
  const response = await post('lease/keepalive', '{"ID":"1"}{"ID":2}\n{"ID": {"ID":"4"}');
  const lines = (await response.text()).trim().split('\n');
  t.is(lines.length, 3);
  t.like(
    lines.map((line) => JSON.parse(line) as object),
    [{ result: { ID: '1' } }, { result: { ID: '2' } }, { error: { grpc_code: 3 } }],
  );
});

test('a stream as JSON that requires a leader ends without one', async (t) => {
  const { post, node } = await serveJson(t, {
    async 'etcdserverpb.Watch/Watch'(_requests, send, { signal }) {
      await send({ created: true });
      await once(signal, 'abort');
    },
  });
  const response = await post('watch', '', { 'Grpc-Metadata-Hasleader': 'true' });
  node.hasLeader = false;
  t.regex(await response.text(), /"created":true.*\n.*"etcdserver: no leader"/);
});

longTest('a long list in pieces is one JSON object', async (t) => {
  const keyValue = (length: number) => ({ value: Buffer.alloc(length, length) });
  const pages = [[], [keyValue(70_000), keyValue(1)], [], [keyValue(300_000)]];
  const pieces = pages.map((kvs) => encode('RangeResponse', { kvs }));
  for (const kvs of [[], [keyValue(2)]]) {
    const { post } = await serveJson(t, { 'etcdserverpb.KV/Range': () => ({ count: 3, kvs, pieces }) });
    const whole = { header: { revision: 1 }, count: 3, kvs: [...kvs, ...pages.flat()] };
    t.deepEqual(await (await post('kv/range', '{}')).json(), toJson('RangeResponse', whole));
  }
});
