import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { PassThrough } from 'node:stream';
import test from 'ava';
import { readBody } from '../../../server/http/body.js';
import { longTest } from '../../support/size.js';
import { MIB, sendThenRead, startNode } from './harness.js';

/** The parts of a request that `readBody` uses. */
function request(headers: Record<string, string> = {}): PassThrough & IncomingMessage {
  return Object.assign(new PassThrough(), { headers }) as unknown as PassThrough & IncomingMessage;
}

test('a body is assembled from its chunks', async (t) => {
  for (const pieces of [[], ['one'], ['o', 'n', 'e', 's'], ['one', 's']]) {
    const sent = request();
    const body = readBody(sent, 4);
    for (const piece of pieces) sent.write(piece);
    sent.end();
    t.is((await body).toString(), pieces.join(''));
  }
});

test('a body that has arrived in several chunks is read whole, and its request ends', async (t) => {
  const sent = Object.assign(request({ 'content-length': '4' }), { complete: true });
  for (const piece of ['on', 'es', null]) sent.push(piece);
  const ended = once(sent, 'end');
  t.is((await readBody(sent, 4)).toString(), 'ones');
  await ended;
});

test('a body that breaks off, or turns out too long, is refused', async (t) => {
  const [broken, long] = [request(), request()];
  const gone = t.throwsAsync(readBody(broken, 8), { name: 'ClientGone' });
  const refused = t.throwsAsync(readBody(long, 3), { name: 'ServiceError', message: /3 bytes/ });
  broken.destroy();
  long.write('1234');
  await Promise.all([gone, refused]);
});

test('the rest of a refused body is dropped, up to a limit', async (t) => {
  const sent = request({ 'content-length': '1000' });
  await t.throwsAsync(readBody(sent, 10), { message: /10 bytes/ });
  const closed = new Promise((resolve) => sent.on('close', resolve));
  const piece = Buffer.alloc(1024 * 1024);
  for (let count = 0; count < 33; count++) sent.write(piece);
  await closed;
  t.true(sent.destroyed);
});

longTest(
  'a client that sends everything before it reads gets its refusal, also if the connection closes',
  async (t) => {
    const { port } = await startNode(t);
    for (const [path, status] of [
      ['/kv/a', 413],
      ['/nope', 404],
    ] as const)
      t.true((await sendThenRead(t, port, path, 20 * MIB)).startsWith(`HTTP/1.1 ${status} `), path);
  },
);
