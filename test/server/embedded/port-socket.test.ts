import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { buffer } from 'node:stream/consumers';
import { MessageChannel } from 'node:worker_threads';
import test, { type ExecutionContext } from 'ava';
import { PortSocket, WINDOW_BYTES } from '../../../server/embedded/port-socket.js';
import { longTest } from '../../support/size.js';

function connect(t: ExecutionContext): readonly [PortSocket, PortSocket] {
  const { port1, port2 } = new MessageChannel();
  t.teardown(() => port1.close());
  return [new PortSocket(port1), new PortSocket(port2)];
}

test('a port socket carries chunks of any size in order, and each direction ends by itself', async (t) => {
  const [left, right] = connect(t);
  const sizes = [0, 1, WINDOW_BYTES - 1, 1, WINDOW_BYTES / 2, 3 * WINDOW_BYTES, 7, WINDOW_BYTES];
  const chunks = sizes.map((size) => randomBytes(size));
  for (const chunk of chunks) left.write(chunk);
  left.end();
  right.pipe(right);
  t.true((await buffer(left)).equals(Buffer.concat(chunks)));
});

longTest('the writer of a port socket waits for a reader that does not read', async (t) => {
  const [left, right] = connect(t);
  let writtenBytes = 0;
  const chunk = Buffer.alloc(1024);
  const write = (): void =>
    void left.write(chunk, () => {
      writtenBytes += chunk.length;
      if (writtenBytes < 8 * WINDOW_BYTES) write();
      else left.end();
    });
  write();
  // An answer travels behind any credit that the reader has given.
  for (let round = 0; round < 20; round += 1) {
    right.write('x');
    await once(left, 'data');
  }
  t.true(writtenBytes > 0 && writtenBytes <= 2 * WINDOW_BYTES, String(writtenBytes));
  t.is((await buffer(right)).length, 8 * WINDOW_BYTES);
});

test('a port socket delivers what was sent before the other side closed, and fails a waiting write', async (t) => {
  const [left, right] = connect(t);
  left.write('last words');
  left.destroy();
  t.is(String(await buffer(right)), 'last words');

  const [writer, reader] = connect(t);
  writer.write(Buffer.alloc(2 * WINDOW_BYTES));
  reader.destroy();
  t.like((await once(writer, 'error'))[0], { code: 'EPIPE' });
});
