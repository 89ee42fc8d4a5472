/**
 * `npm run bench -- restore`: `kv restore` and `kv backups verify` on an archive of many segments,
 * behind a server that delays each request; before the segments are merged, and after.
 */

import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { listFullBackups, readCatalog } from '../../../backup/catalog.js';
import { advanceClock } from '../../../backup/entry-clock.js';
import { mergeSegments } from '../../../backup/merge.js';
import { segmentName, type FullBackup } from '../../../backup/names.js';
import { readMarker } from '../../../backup/ownership.js';
import { encodeSegment, identifyEntry, type EntryId } from '../../../backup/segment.js';
import { DirectoryTarget } from '../../../backup/targets/directory-target.js';
import { resolveAddress } from '../../../backup/targets/s3/address.js';
import { S3Target } from '../../../backup/targets/s3/s3-target.js';
import { readObject } from '../../../backup/targets/target.js';
import { encodeCommand, writeStamp } from '../../../state-machine/codec/commands.js';
import type { Entry } from '../../../raft/entry.js';
import { ROOT, quorumkv, startProduct } from '../../launcher/cluster.js';
import { originOf, runBenchmark, saveResults } from '../command.js';
import { benchCommand, positive } from '../load/options.js';
import { heading, integer, tableHead, tableRow } from '../report/format.js';
import { MemoryS3 } from '../systems/memory-s3.js';
import { machine } from './machine.js';

interface RestoreOptions {
  readonly segments: number;
  readonly writes: number;
  readonly delay: number;
  readonly save: boolean;
  readonly dir: string;
  readonly limit: number;
}

const TARGET = 's3://bucket';
const SEGMENT_MS = 2000;
const POLL_MS = 100;

/** Lets a real node write a full backup, and copies that to the server. */
async function addFullBackup(s3: MemoryS3, folder: string, signal: AbortSignal) {
  const archive = new DirectoryTarget(path.join(folder, 'archive'));
  await archive.prepare();
  const cluster = await startProduct(
    quorumkv(undefined, { backups: { to: archive.location } }),
    1,
    folder,
    signal,
  );
  try {
    let full: FullBackup | undefined;
    while ((full = (await listFullBackups(archive))[0]) === undefined)
      await delay(POLL_MS, undefined, { signal });
    s3.objects.set(full.name, (await readObject(archive, full.name)) ?? null);
    return { full, clusterId: (await readMarker(archive))?.clusterId ?? '' };
  } finally {
    await cluster.stop();
  }
}

/** As a leader writes them in that many times two seconds. Each write has a key of its own. */
async function addSegments(s3: MemoryS3, full: FullBackup, clusterId: string, options: RestoreOptions) {
  let previous: EntryId = { index: full.index, term: full.term };
  let clock = { timeMs: full.timeMs, offsetMs: full.timeMs };
  for (let count = 1; count <= options.segments; count += 1) {
    const firstIndex = previous.index + 1;
    const entries = Array.from({ length: options.writes }, (_, at): Entry => {
      const index = firstIndex + at;
      const data = encodeCommand({ op: 'set', key: `key/${index}`, value: Buffer.alloc(256, String(index)) });
      writeStamp(data, count * SEGMENT_MS);
      return { index, term: full.term, type: 'command', data };
    });
    const content = await encodeSegment({ clusterId, previous, clock, entries }, undefined);
    previous = entries.slice(-1).map(identifyEntry)[0] ?? previous;
    clock = entries.reduce(advanceClock, clock);
    s3.objects.set(segmentName({ ...previous, firstIndex, timeMs: clock.timeMs }), content);
  }
}

/** As the leader does; resolves with the number of segments that are left. */
async function mergeAll(env: NodeJS.ProcessEnv): Promise<number> {
  const unset = {
    endpoint: '',
    region: '',
    accessKeyId: '',
    secretAccessKey: '',
    pathStyle: 'auto',
  } as const;
  const target = new S3Target(resolveAddress(TARGET, unset, env));
  try {
    const catalog = await readCatalog(target);
    for (let done = { afterIndex: 0, hasMore: true }; done.hasMore;)
      done = await mergeSegments(target, catalog, { afterIndex: done.afterIndex, keys: undefined });
    return catalog.segmentCount;
  } finally {
    target.close();
  }
}

async function main(options: RestoreOptions, signal: AbortSignal): Promise<number> {
  const { segments, writes, delay: delayMs, dir } = options;
  mkdirSync(dir, { recursive: true });
  const folder = mkdtempSync(path.join(dir, 'restore-'));
  const s3 = await MemoryS3.start();
  const env = { AWS_ENDPOINT_URL_S3: s3.endpoint, AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' };
  const timeKv = async (...args: string[]): Promise<{ seconds: number; stdout: string }> => {
    const startMs = performance.now();
    const command = [path.join(ROOT, 'bin/kv.js'), ...args, '--from', TARGET, '--json'];
    const { stdout } = await promisify(execFile)(process.execPath, command, { env, signal });
    return { seconds: (performance.now() - startMs) / 1000, stdout };
  };
  const lines = tableHead(['archive', 'segments', 'restore s', 'verify s']);
  const measure = async (name: string, count: number): Promise<void> => {
    s3.delayMs = delayMs;
    const restore = await timeKv('restore', '--data-dir', path.join(folder, name));
    const { keys } = JSON.parse(restore.stdout) as { readonly keys: number };
    if (keys !== segments * writes) throw new Error(`${keys} keys were restored, not ${segments * writes}`);
    const verify = await timeKv('backups', 'verify');
    s3.delayMs = 0;
    lines.push(tableRow([name, integer(count), restore.seconds.toFixed(1), verify.seconds.toFixed(1)]));
  };
  try {
    const { full, clusterId } = await addFullBackup(s3, folder, signal);
    await addSegments(s3, full, clusterId, options);
    await measure('as written', segments);
    await measure('merged', await mergeAll(env));
    console.log(lines.join('\n'));
    const origin = originOf('bench -- restore', machine('kv', false));
    const setup = `One full backup, and segments of ${writes} writes of 256 B. A server in memory answers each request of S3 after ${delayMs} ms.`;
    const text = [...heading('# Restoring many segments', origin), setup, '', ...lines, ''].join('\n');
    if (options.save) saveResults('restore', text, { ...origin, lines });
    return 0;
  } finally {
    s3.stop();
    await rm(folder, { recursive: true, force: true });
  }
}

const options = benchCommand('bench -- restore', 'A restore from a distant S3.')
  .option('--segments <n>', 'segments after the full backup', positive, 10_000)
  .option('--writes <n>', 'writes in each segment', positive, 10)
  .option('--delay <ms>', 'the time that the server takes for each request', positive, 100)
  .option('--no-save', 'does not change scripts/bench/results/')
  .option('--limit <minutes>', 'time limit', positive, 30)
  .parse()
  .opts<RestoreOptions>();
await runBenchmark(options.limit, (signal) => main(options, signal));
