/** Fetching segments ahead, merging them, and listing them in a bucket with versions. */

import { randomBytes } from 'node:crypto';
import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { listSegments, readCatalog } from '../../backup/catalog.js';
import { mergeSegments, type MergeOptions } from '../../backup/merge.js';
import { fullBackupName, segmentName, type SegmentObject } from '../../backup/names.js';
import { fetchAhead, readLog } from '../../backup/read-log.js';
import { applyRetention } from '../../backup/retention.js';
import { DirectoryTarget } from '../../backup/targets/directory-target.js';
import type { Target } from '../../backup/targets/target.js';
import { s3Error } from '../../scripts/bench/systems/memory-s3.js';
import { wrappingKey, type KeyRing } from '../../persistence/encryption/key-ring.js';
import { bySize, longTest } from '../support/size.js';
import { addSegment, openS3, startS3 } from './s3.js';

/** A full backup of revision 1, and a segment for each of the revisions up to `lastIndex`. */
async function startArchive(t: ExecutionContext, lastIndex: number) {
  const s3 = await startS3(t);
  const addFull = (index: number) =>
    s3.objects.set(fullBackupName({ index, term: 1, timeMs: index }), Buffer.of(1));
  addFull(1);
  for (let index = 2; index <= lastIndex; index += 1) await addSegment(s3, index, index);
  return { s3, target: openS3(t, s3), addFull };
}

function openLog(target: Target, keys?: KeyRing) {
  return readLog(target, { index: 1, term: 1 }, { clusterId: 'c', keys });
}

async function readAll(log: ReturnType<typeof readLog>): Promise<string[]> {
  const all: string[] = [];
  for await (const { entries } of log)
    all.push(...entries.map(({ index, timeMs, data }) => `${index} ${timeMs} ${data.length}`));
  return all;
}

/** As `merged:2-11`. */
async function listRanges(target: Target): Promise<string> {
  const ranges: string[] = [];
  for await (const { name, firstIndex, index } of listSegments(target, 0))
    ranges.push(`${name.split('/')[0]}:${firstIndex}-${index}`);
  return ranges.join(' ');
}

async function mergeAll(target: Target, batchSegments: number, more: Partial<MergeOptions> = {}) {
  const catalog = await readCatalog(target);
  for (let afterIndex: number | undefined, hasMore = true; hasMore;)
    ({ afterIndex, hasMore } = await mergeSegments(target, catalog, {
      keys: undefined,
      batchSegments,
      afterIndex,
      ...more,
    }));
  return catalog;
}

test('segments are fetched ahead, 64 or 32 MiB at a time, until their reader stops', async (t) => {
  const countRequests = async (bytes: number): Promise<number> => {
    const signals: AbortSignal[] = [];
    const target = new DirectoryTarget('unused');
    target.get = (_, call) => (signals.push(call!.signal!), Promise.resolve(undefined));
    const object: SegmentObject = { name: 'a', bytes, firstIndex: 1, index: 1, term: 1, timeMs: 1 };
    const fetching = fetchAhead(
      target,
      Array.from({ length: 100 }, () => object),
      {},
    );
    await fetching.next();
    await fetching.return(undefined);
    t.true(signals.every(({ aborted }) => aborted));
    return signals.length;
  };
  t.deepEqual(await Promise.all([100, 8 * 2 ** 20, 64 * 2 ** 20].map(countRequests)), [64, 4, 1]);
});

test('old segments are merged, give the same log, and leave no markers in a listing', async (t) => {
  const { s3, target } = await startArchive(t, 24);
  const before = await readAll(openLog(target));
  const catalog = await mergeAll(target, 4);
  s3.listedMarkers = 0;
  t.regex(await listRanges(target), /^merged:2-5 merged:6-9 merged:10-13 merged:14-17 log:18-18 /);
  t.deepEqual(await readAll(openLog(target)), before);
  // A catalog counts as added what it has seen itself, also what was merged afterwards.
  t.deepEqual(Object.assign(await readCatalog(target), { addedBytes: catalog.addedBytes }), catalog);
  t.is(s3.listedMarkers, 0);
});

test('merging joins only what continues exactly, and moves what it cannot read', async (t) => {
  const { s3, target } = await startArchive(t, 3);
  const key = wrappingKey(randomBytes(32));
  await addSegment(s3, 4, 6, { value: randomBytes(2 ** 20).toString('base64') });
  s3.objects.set(await addSegment(s3, 7, 7), Buffer.from('damaged'));
  await addSegment(s3, 8, 8, { keys: { current: key, all: [key] } });
  await addSegment(s3, 9, 9);
  // After a hole; of another cluster; with a clock that was set ahead, and then back.
  await addSegment(s3, 11, 11);
  await addSegment(s3, 12, 12, { clusterId: 'other' });
  await addSegment(s3, 13, 13);
  await addSegment(s3, 14, 14, { offsetMs: 9000 });
  for (let index = 15; index <= 32; index += 1) await addSegment(s3, index, index);
  const unread = [...s3.objects].filter(([name]) => /\/0+[678]-1-/.test(name));
  await mergeAll(target, 14);
  const merged = (await listRanges(target)).replaceAll('merged:', '').split(' log')[0];
  t.is(merged, '2-3 4-6 7-7 8-8 9-9 11-11 12-12 13-13 14-14 15-15 16-18');
  t.is(unread.length, 3);
  for (const [name, content] of unread) t.is(s3.objects.get(name.replace('log/', 'merged/')), content);
});

test('merged segments are encrypted', async (t) => {
  const { s3, target } = await startArchive(t, 1);
  const key = wrappingKey(randomBytes(32));
  const keys = { current: key, all: [key] };
  for (let index = 2; index <= 5; index += 1) await addSegment(s3, index, index, { keys });
  await mergeAll(target, 2, { keys });
  t.is(await listRanges(target), 'merged:2-3 log:4-4 log:5-5');
  t.is((await readAll(openLog(target, keys))).length, 4);
  await t.throwsAsync(openLog(target).next(), { message: /^merged\/.* cannot be read/ });
});

longTest('a restore that has listed segments goes on when they are merged', async (t) => {
  const { target } = await startArchive(t, 170);
  const before = await readAll(openLog(target));
  const log = openLog(target);
  await log.next();
  await mergeAll(target, 40);
  t.deepEqual(await readAll(log), before.slice(1));
});

test('a listing between the two folders misses no segment that is merged meanwhile', async (t) => {
  const { s3, target } = await startArchive(t, 5);
  const before = new Map(s3.objects);
  await mergeAll(target, 2);
  const after = new Map(s3.objects);
  const show = (objects: typeof before): void => {
    s3.objects.clear();
    for (const [name, content] of objects) s3.objects.set(name, content);
  };
  show(before);
  s3.intercept = (_, serve) => {
    const reply = serve();
    show(after);
    return reply;
  };
  t.is(await listRanges(target), 'merged:2-3 log:4-4 log:5-5');
});

longTest('property: a merge that fails at any write loses nothing, and the next one cleans up', async (t) => {
  const lengths = fc.array(fc.tuple(fc.integer({ min: 0, max: 2 }), fc.nat(2)), {
    minLength: 12,
    maxLength: 16,
  });
  const survives = fc.asyncProperty(lengths, fc.nat(10), async (steps, writesMax) => {
    const { s3, target } = await startArchive(t, 2);
    let index = 2;
    // The segments of two leaders overlap, and may end with the same entry.
    for (const [added, overlap] of steps) {
      await addSegment(s3, Math.max(2, index + Math.min(added, 1) - overlap), index + added);
      index += added;
    }
    const before = await readAll(openLog(target));
    let writes = 0;
    s3.intercept = ({ method }, serve) =>
      method !== 'GET' && (writes += 1) > writesMax ? s3Error(403, 'Crash') : serve();
    await mergeAll(target, 4).catch(() => undefined);
    t.deepEqual(await readAll(openLog(target)), before);
    s3.intercept = (_, serve) => serve();
    for (const last = index + 8; index < last; index += 1) await addSegment(s3, index + 1, index + 1);
    await mergeAll(target, 4);
    t.deepEqual((await readAll(openLog(target))).slice(0, -8), before);
    const stored = [...s3.objects].filter(([name, content]) => name.endsWith('.seg') && content !== null);
    t.is((await listRanges(target)).split(' ').length, stored.length);
  });
  await fc.assert(survives, { seed: 54, numRuns: bySize({ short: 2, long: 12 }) });
});

test('retention keeps the segments of a full backup that an earlier listing has missed', async (t) => {
  const { target, addFull } = await startArchive(t, 10);
  const before = await readAll(openLog(target));
  addFull(8);
  const catalog = await readCatalog(target);
  catalog.fullBackups = catalog.fullBackups.slice(1);
  await applyRetention(target, catalog, { count: 5 });
  t.deepEqual(await readAll(openLog(target)), before);
});

longTest('retention and the catalog do not list what was deleted before', async (t) => {
  const { s3, target, addFull } = await startArchive(t, 30);
  const prune = async (index: number): Promise<unknown> => {
    addFull(index);
    return applyRetention(target, await readCatalog(target), { count: 1 });
  };
  await prune(10);
  s3.intercept = ({ method, url }, serve) =>
    method === 'DELETE' && url!.includes('.seg') ? s3Error(403, 'Crash') : serve();
  await t.throwsAsync(prune(20), { message: /Crash/ });
  s3.intercept = ({ url }, serve) => {
    const { listedMarkers } = s3;
    const reply = serve();
    if (url!.includes('prefix=log')) t.is(s3.listedMarkers, listedMarkers);
    return reply;
  };
  await prune(20);
  t.is((await readCatalog(target)).segmentCount, 11);
  t.is([...s3.objects].filter(([name, content]) => name.startsWith('log/') && content !== null).length, 11);
});

test('in an archive of an earlier release, a listing starts near the oldest full backup', async (t) => {
  const s3 = await startS3(t);
  for (let index = 1; index < 5000; index += 1)
    s3.objects.set(segmentName({ firstIndex: index, index, term: 1, timeMs: 1 }), null);
  s3.objects.set(fullBackupName({ index: 5000, term: 1, timeMs: 1 }), Buffer.of(1));
  await addSegment(s3, 5000, 5001);
  t.is((await readCatalog(openS3(t, s3))).newest?.index, 5001);
  t.true(s3.listedMarkers < 1000);
});
