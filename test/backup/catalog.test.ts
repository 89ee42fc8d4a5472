/** Names, the catalog, retention and the reading of the log, on archives that are made up. */

import test from 'ava';
import fc from 'fast-check';
import { Catalog, readCatalog } from '../../backup/catalog.js';
import { beginGeneration, claimTarget, readMarker } from '../../backup/ownership.js';
import {
  fullBackupName,
  nameAfterSegments,
  parseFullBackup,
  parseSegment,
  segmentName,
} from '../../backup/names.js';
import { readLog } from '../../backup/read-log.js';
import { applyRetention, findExpired } from '../../backup/retention.js';
import { readRunTimes, writeRunTimes } from '../../backup/run-times.js';
import { encodeSegment, identifyEntry } from '../../backup/segment.js';
import type { Target } from '../../backup/targets/target.js';
import { longTest } from '../support/size.js';
import { setEntry, temporaryTarget } from './archive.js';

const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from + 1 }, (_, at) => from + at);
/** In these archives, the time of an entry is its index. */
const moment = (index: number) => ({ index, timeMs: index });

async function putFull(target: Target, index: number): Promise<void> {
  await target.put(fullBackupName({ ...moment(index), term: 1 }), Buffer.from('full'));
}

async function putSegment(
  target: Target,
  firstIndex: number,
  index: number,
  value?: string,
): Promise<string> {
  const segment = {
    clusterId: 'c',
    previous: identifyEntry(setEntry(firstIndex - 1, 1, value)),
    clock: { timeMs: 0, offsetMs: 0 },
    entries: range(firstIndex, index).map((one) => setEntry(one, 1, value)),
  };
  const name = segmentName({ ...moment(index), firstIndex, term: 1 });
  await target.put(name, await encodeSegment(segment, undefined));
  return name;
}

async function readIndexes(target: Target, index: number): Promise<{ indexes: number[]; error?: string }> {
  const indexes: number[] = [];
  try {
    for await (const { entries } of readLog(target, { index, term: 1 }, { clusterId: 'c', keys: undefined }))
      indexes.push(...entries.map((entry) => entry.index));
    return { indexes };
  } catch (error) {
    return { indexes, error: (error as Error).message };
  }
}

test('property: names of the archive are parsed as they were made, and sort by index', (t) => {
  const index = fc.oneof(fc.integer({ min: 1, max: 3000 }), fc.integer({ min: 1, max: 2 ** 50 }));
  const timeMs = fc.integer({ min: 0, max: Date.UTC(9000, 0) });
  fc.assert(
    fc.property(index, index, fc.nat(), timeMs, (one, other, term, time) => {
      const full = { index: Math.max(one, other), term, timeMs: time };
      const segment = { ...full, firstIndex: Math.min(one, other) };
      t.like(parseFullBackup({ name: fullBackupName(full), bytes: 1 }), full);
      t.like(parseSegment({ name: segmentName(segment), bytes: 1 }), segment);
      t.is(segmentName({ ...segment, index: one, firstIndex: 1 }) > nameAfterSegments(other), one > other);
      t.true(segmentName(segment) > nameAfterSegments(full.index - 1));
      t.true(segmentName(segment) < nameAfterSegments(full.index));
    }),
    { seed: 46, numRuns: 100 },
  );
});

test('property: the spans of a catalog are exactly what a full backup and segments reach', (t) => {
  const index = fc.integer({ min: 1, max: 40 });
  const lists = [
    fc.uniqueArray(index, { maxLength: 4 }),
    fc.array(fc.tuple(index, fc.nat(5)), { maxLength: 14 }),
  ] as const;
  fc.assert(
    fc.property(...lists, (fulls, segments) => {
      const catalog = new Catalog();
      catalog.fullBackups = fulls
        .toSorted((a, b) => a - b)
        .map((one) => ({ ...moment(one), term: 1, name: '', bytes: 0 }));
      for (const [firstIndex, more] of segments) catalog.addRun({ ...moment(firstIndex + more), firstIndex });
      const archived = new Set(segments.flatMap(([first, more]) => range(first, first + more)));
      const reached = new Set(fulls);
      for (const one of range(1, 50)) if (reached.has(one - 1) && archived.has(one)) reached.add(one);
      const expected = [...reached].sort((a, b) => a - b);
      t.deepEqual(
        catalog.spans.flatMap(({ from, to }) => range(from.index, to.index)),
        expected,
      );
      t.is(catalog.newest?.index, expected.at(-1));
    }),
    { seed: 46, numRuns: 200 },
  );
});

test('a catalog names its gaps, and ignores other files', async (t) => {
  const target = temporaryTarget(t);
  for (const index of [995, 1020]) await putFull(target, index);
  for (const [first, last] of [
    [990, 999],
    [998, 1005],
    [1018, 1025],
    [1030, 1031],
  ] as const)
    await putSegment(target, first, last);
  for (const name of ['full/notes.txt', 'log/0000000000/001/copy.seg'])
    await target.put(name, Buffer.from('x'));
  const catalog = await readCatalog(target);
  t.is(catalog.segmentCount, 4);
  t.deepEqual(catalog.gaps, [
    { after: moment(1005), before: moment(1020) },
    { after: moment(1025), before: undefined },
  ]);
});

test('the archived log has each entry once, and ends at a hole or a damaged segment', async (t) => {
  const target = temporaryTarget(t);
  await putSegment(target, 1, 5);
  const overlapped = await putSegment(target, 6, 8);
  const needed = await putSegment(target, 6, 10);
  await putSegment(target, 8, 9);
  await putSegment(target, 11, 12);
  const afterHole = await putSegment(target, 15, 16);
  const hole = { indexes: range(4, 12), error: `revisions 13 to 14 are missing before ${afterHole}` };
  t.deepEqual(await readIndexes(target, 3), hole);
  t.deepEqual(await readIndexes(target, 14), { indexes: [15, 16] });
  await target.put(overlapped, Buffer.from('damaged'));
  t.deepEqual(await readIndexes(target, 3), hole);
  await target.put(needed, Buffer.from('damaged'));
  const { indexes, error } = await readIndexes(target, 3);
  t.deepEqual(indexes, [4, 5]);
  t.true(error?.startsWith(`${overlapped} is damaged`), error);
});

test('the archived log never mixes two histories with the same indexes and terms', async (t) => {
  for (const firstIndex of [4, 6]) {
    const target = temporaryTarget(t);
    await putSegment(target, 1, 5);
    const foreign = await putSegment(target, firstIndex, 8, 'of a copy');
    t.deepEqual(await readIndexes(target, 1), {
      indexes: range(2, 5),
      error: `${foreign} belongs to a different history than the preceding revision 5`,
    });
  }
});

test('retention by time keeps the full backup that the oldest moment needs', (t) => {
  const fulls = [10, 20, 30, 40].map((index) => ({ ...moment(index), term: 1, name: '', bytes: 0 }));
  const expired = (durationMs: number): number[] =>
    findExpired(fulls, { durationMs }).map(({ index }) => index);
  t.deepEqual([1, 10, 11, 20, 21, 1000].map(expired), [[10, 20], [10, 20], [10], [10], [], []]);
  t.deepEqual(findExpired([], { durationMs: 1 }), []);
});

const HOUR_MS = 3_600_000;
const DEFAULT_RETENTION = { durationMs: 24 * HOUR_MS, everyMs: HOUR_MS };
const fullAt = (hours: number, term: number) => ({
  ...{ index: hours, term, timeMs: hours * HOUR_MS },
  ...{ name: String(hours), bytes: 0 },
});

test('neither a stop nor a jump of three days ages the daily backups before it', (t) => {
  for (const lastTerm of [1, 2]) {
    const fulls = [fullAt(0, 1), fullAt(24, 1), fullAt(48, 1), fullAt(121, lastTerm)];
    const runTimes = new Map([24, 24, 1].map((hours, at) => [fulls[at]!.name, hours * HOUR_MS]));
    t.deepEqual(findExpired(fulls, DEFAULT_RETENTION, runTimes), [fulls[0]]);
    t.deepEqual(findExpired(fulls, DEFAULT_RETENTION), [], 'as an earlier release has written them');
  }
});

test('a cluster that runs for seconds a day keeps a hundred days, but a burst deletes nothing', (t) => {
  const daily = range(1, 150).map((day) => fullAt(24 * day, day));
  const runTimes = new Map(daily.map(({ name }) => [name, 5000]));
  t.is(findExpired(daily, DEFAULT_RETENTION, runTimes).length, 49);
  const burst = daily.map((full, at) => ({ ...full, timeMs: at * 5000 }));
  t.deepEqual(findExpired(burst, DEFAULT_RETENTION, runTimes), []);
});

test('a record of run times that is damaged counts as none', async (t) => {
  const target = temporaryTarget(t);
  await writeRunTimes(target, new Map([['a', 1.5]]));
  t.deepEqual(await readRunTimes(target), new Map([['a', 1]]));
  for (const content of ['', '{"runMsAfter":{"a":', '{"runMsAfter":{"a":-1}}', '[]']) {
    await target.put('run-times.json', Buffer.from(content));
    t.is((await readRunTimes(target)).size, 0, content);
  }
});

test('retention deletes nothing that the remaining full backups need', async (t) => {
  const target = temporaryTarget(t);
  for (const index of [2, 7, 12]) await putFull(target, index);
  for (const first of [1, 4, 7, 10, 13]) await putSegment(target, first, first + 2);
  const catalog = await readCatalog(target);
  await applyRetention(target, catalog, { count: 2 });
  t.deepEqual(await readIndexes(target, 7), { indexes: range(8, 15) });
  const listed = await readCatalog(target);
  t.deepEqual(listed.spans, [{ from: moment(7), to: moment(15) }]);
  t.is(listed.segmentCount, 3);
  t.like(catalog, { spans: listed.spans, segmentCount: 3, segmentBytes: listed.segmentBytes });
});

test('of two clusters that claim an empty target at once, one gets it', async (t) => {
  const target = temporaryTarget(t);
  const ids = ['a', 'b'];
  const results = await Promise.allSettled(
    ids.map((clusterId) => claimTarget(target, { clusterId, clusterName: 'kv' })),
  );
  const winners = ids.filter((_, at) => results[at]?.status === 'fulfilled');
  t.deepEqual(winners, [(await readMarker(target))?.clusterId]);
});

longTest('property: wrong clocks neither make retention delete much, nor stop it', (t) => {
  const [hourMs, dayMs] = [3_600_000, 86_400_000];
  const wrong = fc.tuple(fc.nat(99), fc.integer({ min: -9000, max: 9000 }), fc.boolean());
  fc.assert(
    fc.property(fc.array(wrong, { maxLength: 3 }), (errors) => {
      const fulls = range(0, 99).map((index) => {
        const applying = errors.filter(([at, , lasts]) => at === index || (lasts && at < index));
        const timeMs = applying.reduce((sum, [, days]) => sum + days * dayMs, index * hourMs);
        return { index, timeMs, term: 1, name: '', bytes: 0 };
      });
      const kept = fulls.length - findExpired(fulls, { durationMs: dayMs }).length;
      t.true(Math.abs(kept - 25) <= errors.length + 1, `${kept} are kept`);
    }),
    { seed: 54, numRuns: 300 },
  );
});

test('the jump between two generations is no gap, but a hole within one is', async (t) => {
  const target = temporaryTarget(t);
  for (const index of [2, 100, 200]) await putFull(target, index);
  for (const first of [3, 101, 110, 150]) await putSegment(target, first, first + 2);
  for (const firstIndex of [100, 149, 200])
    await beginGeneration(target, { firstIndex, clusterId: String(firstIndex), clusterName: 'kv' });
  const catalog = await readCatalog(target);
  t.deepEqual(catalog.gaps, [{ after: moment(103), before: moment(200) }]);
  await applyRetention(target, catalog, { count: 1 });
  t.deepEqual((await readCatalog(target)).generations, [200]);
});
