/** The memory that gRPC uses for incomplete requests. */

import { once } from 'node:events';
import { connect } from 'node:http2';
import { createServer, type AddressInfo } from 'node:net';
import test from 'ava';
import { CallRunner, type CallRunnerOptions } from '../../../server/etcd/protocol/call-runner.js';
import { frame } from '../../../server/etcd/protocol/frames.js';
import { createGrpcServer } from '../../../server/etcd/protocol/grpc.js';
import type { Method } from '../../../server/etcd/protocol/methods.js';
import { bodyBudget } from '../../../server/http/body.js';
import { waitFor } from '../../integration/wait-for.js';
import { memoryService } from '../http/memory-service.js';

const LEASE = 'etcdserverpb.Lease/LeaseKeepAlive';
const method: Method = {
  ...{ name: LEASE, path: '', rights: 'none', request: 'LeaseRequest', response: 'LeaseKeepAliveResponse' },
  handler: {
    async stream(requests, send) {
      for await (const request of requests) await send(request);
    },
  },
};
const calls = new CallRunner({
  service: memoryService(),
  observe: () => () => undefined,
} as unknown as CallRunnerOptions);

test('incomplete messages of a stream count as bodies until it is closed', async (t) => {
  const bodies = bodyBudget(150);
  const grpc = createGrpcServer({
    methods: [method],
    runner: calls,
    bytesMax: 100,
    bodies,
    keepAliveTimeoutMs: 5000,
  });
  const server = createServer((socket) => grpc.accept(socket)).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const client = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  const send = (bytes: Buffer): ReturnType<typeof client.request> => {
    const headers = { ':method': 'POST', ':path': `/${LEASE}`, 'content-type': 'application/grpc' };
    const stream = client.request(headers).on('error', () => undefined);
    stream.write(bytes);
    return stream;
  };
  const half = frame(Buffer.alloc(100)).subarray(0, 80);
  const first = send(half);
  await waitFor('the first one is counted', () => bodies.heldBytes === 80, 10_000);
  const [refusal] = (await once(send(half), 'response')) as [object];
  t.like(refusal, { 'grpc-status': '8' });
  first.close();
  await waitFor('nothing is held', () => bodies.heldBytes === 0, 10_000);
  client.close();
  server.close();
  await grpc.stop(0);
});
