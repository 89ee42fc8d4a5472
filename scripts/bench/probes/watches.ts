/** `npm run bench -- watches`: the memory that a node needs for many watches. */

import { connect, type ClientHttp2Session } from 'node:http2';
import { decode, encode } from '../../../api/etcd/codec.js';
import type { Message } from '../../../api/etcd/messages.js';
import { runBenchmark } from '../command.js';
import { benchCommand, positive } from '../load/options.js';
import { processUse } from './processes.js';
import { integer, mebibytes } from '../report/format.js';
import { startProduct, type ClusterNode } from '../../launcher/cluster.js';
import { quorumkvAsEtcd } from '../systems/etcd.js';

const MINUTES_MAX = 10;
const WATCHES_PER_CONNECTION = 1000;
const FRAME_PREFIX_BYTES = 5;

/** Watches that many prefixes over gRPC; the result ends the watches. */
async function openWatches({ http }: ClusterNode, count: number): Promise<() => void> {
  const sessions: ClientHttp2Session[] = [];
  const opening: Promise<void>[] = [];
  for (let first = 0; first < count; first += WATCHES_PER_CONNECTION) {
    const session = connect(`http://${http}`);
    sessions.push(session);
    opening.push(openStream(session, first, Math.min(WATCHES_PER_CONNECTION, count - first)));
  }
  await Promise.all(opening);
  return () => sessions.forEach((session) => session.destroy());
}

function openStream(session: ClientHttp2Session, first: number, count: number): Promise<void> {
  const headers = {
    ':method': 'POST',
    ':path': '/etcdserverpb.Watch/Watch',
    'content-type': 'application/grpc',
  };
  const stream = session.request(headers);
  for (let at = first; at < first + count; at += 1) {
    const range = { key: Buffer.from(`key${at}/`), range_end: Buffer.from(`key${at}0`) };
    const message = encode('WatchRequest', { create_request: range });
    const prefix = Buffer.alloc(FRAME_PREFIX_BYTES);
    prefix.writeUInt32BE(message.length, 1);
    stream.write(Buffer.concat([prefix, message]));
  }
  return new Promise((resolve, reject) => {
    let [rest, created] = [Buffer.alloc(0), 0];
    session.on('error', reject);
    stream.on('error', reject).on('close', () => reject(new Error('a stream of watches has ended')));
    stream.on('data', (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk]);
      while (rest.length >= FRAME_PREFIX_BYTES && rest.length >= FRAME_PREFIX_BYTES + rest.readUInt32BE(1)) {
        const end = FRAME_PREFIX_BYTES + rest.readUInt32BE(1);
        const response: Message<'WatchResponse'> = decode(
          'WatchResponse',
          rest.subarray(FRAME_PREFIX_BYTES, end),
        );
        if (response.canceled === true) reject(new Error(`a watch was refused: ${response.cancel_reason}`));
        rest = rest.subarray(end);
        created += 1;
      }
      if (created === count) resolve();
    });
  });
}

const options = benchCommand('bench -- watches', 'The memory of a leader with many watches.')
  .option('--watches <n>', 'number of watches', positive, 100_000)
  .parse()
  .opts<{ readonly watches: number; readonly dir: string }>();

await runBenchmark(MINUTES_MAX, async (signal) => {
  const cluster = await startProduct(quorumkvAsEtcd, 3, options.dir, signal);
  try {
    const leader = await cluster.leader();
    const resident = (): string => mebibytes(processUse(leader.process.pid).residentBytes);
    console.log(`The leader takes ${resident()} MiB without watches.`);
    const close = await openWatches(leader, options.watches);
    console.log(`It takes ${resident()} MiB with ${integer(options.watches)}.`);
    close();
    return 0;
  } finally {
    await cluster.stop();
  }
});
