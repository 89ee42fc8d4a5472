/**
 * `npm run bench -- watches`: what watches cost while nothing concerns them. Puts run alternately
 * with and without them, and then one node holds many, for its memory.
 */

import { execFile } from 'node:child_process';
import { connect, type ClientHttp2Session } from 'node:http2';
import path from 'node:path';
import { promisify } from 'node:util';
import { z } from 'zod';
import { decode, encode } from '../../server/etcd/protocol/codec.js';
import type { Message } from '../../server/etcd/protocol/messages.js';
import { benchCommand, positive } from '../load/options.js';
import { processUse } from './processes.js';
import { integer, mebibytes, tableHead, tableRow } from '../report/format.js';
import { ROOT, startProduct, type Cluster, type ClusterNode } from '../systems/cluster.js';
import { quorumkvAsEtcd } from '../systems/etcd.js';

const CONNECTIONS = 64;
const WATCHES_PER_CONNECTION = 1000;
const FRAME_PREFIX_BYTES = 5;

interface Options {
  readonly idle: number;
  readonly many: number;
  readonly seconds: number;
  readonly warmUp: number;
  readonly rounds: number;
  readonly dir: string;
}

const loadResult = z.object({ calls: z.number(), perSecond: z.number(), errors: z.number() });

function parseOptions(): Options {
  const description =
    'Puts beside watches that they do not concern, and the memory of many watches: needs /proc.';
  return benchCommand('bench -- watches', description)
    .option('--idle <n>', 'watches on the leader beside the puts', positive, 10_000)
    .option('--many <n>', 'watches on the leader for its memory', positive, 100_000)
    .option('--seconds <n>', 'how long each run takes', positive, 5)
    .option('--warm-up <n>', 'seconds of warm-up before each run', positive, 3)
    .option('--rounds <n>', 'runs with and without watches', positive, 5)
    .parse()
    .opts<Options>();
}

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
    // The keys of the puts lie between the watched ranges.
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

async function measurePuts(leader: ClusterNode, { seconds, warmUp }: Options) {
  const cpuSeconds = (): number => processUse(leader.process.pid ?? 0).cpuSeconds;
  const before = cpuSeconds();
  const args = [
    path.join(ROOT, 'dist/bench/load/grpc-load.js'),
    leader.http,
    'put',
    CONNECTIONS,
    seconds,
    warmUp,
  ];
  const { stdout } = await promisify(execFile)(process.execPath, args.map(String));
  const { calls, perSecond, errors } = loadResult.parse(JSON.parse(stdout));
  if (errors > 0) throw new Error(`${errors} puts have failed`);
  const callsWithWarmUp = (calls * (seconds + warmUp)) / seconds;
  return { perSecond, cpuUs: ((cpuSeconds() - before) * 1e6) / callsWithWarmUp };
}

async function compareRates(cluster: Cluster, options: Options): Promise<void> {
  console.log(tableHead(['watches', 'puts/s', 'leader µs/put']).join('\n'));
  await measurePuts(await cluster.leader(), options);
  const ratios: number[] = [];
  for (let round = 0; round < options.rounds; round += 1) {
    const rates = new Map<number, number>();
    for (const count of round % 2 === 0 ? [0, options.idle] : [options.idle, 0]) {
      const leader = await cluster.leader();
      const close = await openWatches(leader, count);
      const { perSecond, cpuUs } = await measurePuts(leader, options).finally(close);
      console.log(tableRow([integer(count), integer(perSecond), cpuUs.toFixed(0)]));
      rates.set(count, perSecond);
    }
    ratios.push((rates.get(options.idle) ?? 0) / (rates.get(0) ?? 0));
  }
  const median = ratios.toSorted((one, other) => one - other)[Math.floor(ratios.length / 2)] ?? 0;
  console.log(
    `\nBeside ${integer(options.idle)} watches, puts keep ${median.toFixed(2)} of their rate (median).`,
  );
}

async function measureMemory(cluster: Cluster, { many }: Options): Promise<void> {
  const leader = await cluster.leader();
  const resident = (): string => mebibytes(processUse(leader.process.pid ?? 0).residentBytes);
  const before = resident();
  const close = await openWatches(leader, many);
  console.log(
    `Resident memory of the leader: ${before} MiB without watches, ${resident()} MiB with ${integer(many)}.`,
  );
  close();
}

const options = parseOptions();
for (const measure of [compareRates, measureMemory]) {
  const cluster = await startProduct(quorumkvAsEtcd, 3, options.dir);
  try {
    await measure(cluster, options);
  } finally {
    await cluster.stop();
  }
}
