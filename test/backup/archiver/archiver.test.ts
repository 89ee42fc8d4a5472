/** The archiver on a real directory, with a log in memory and short intervals. */

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import path from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { pino } from 'pino';
import { readCatalog } from '../../../backup/catalog.js';
import { ArchiveError } from '../../../backup/errors.js';
import { fullBackupName } from '../../../backup/names.js';
import { DirectoryTarget } from '../../../backup/targets/directory-target.js';
import type { ListOptions, StreamedContent, TargetCall } from '../../../backup/targets/target.js';
import { wrappingKey, type WrappingKey } from '../../../persistence/encryption/key-ring.js';
import { encryptedBackup } from '../../../snapshot/encryption/encrypted-backup.js';
import type { Entry } from '../../../raft/entry.js';
import { systemClock } from '../../../system/clock.js';
import { Archiver } from '../../../backup/archiver/archiver.js';
import type { CommittedLog } from '../../../backup/archiver/parts.js';
import type { ArchiverParts } from '../../../backup/archiver/parts.js';
import { NO_PROGRESS, describeProgress } from '../../../backup/archiver/report.js';
import { listNames, readEntries, setEntry, temporaryTarget } from '../archive.js';
import { addSegment, openS3, startS3 } from '../s3.js';
import { waitFor } from '../../support/wait-for.js';
import { longTest, tableTest } from '../../support/size.js';

const DEADLINE_MS = 60_000;
const TIMING = { shipMs: 5, checkMs: 50, stallMs: DEADLINE_MS, probeMs: 0 };

class MemoryLog implements CommittedLog {
  entries: Entry[] = [setEntry(1), setEntry(2)];
  baseIndex = 0;
  members = [];
  isLeading = true;
  get lastIndex(): number {
    return this.entries.length;
  }
  append(count: number, value?: string): void {
    for (let added = 0; added < count; added += 1) this.entries.push(setEntry(this.lastIndex + 1, 1, value));
  }
  copy(): MemoryLog {
    return Object.assign(new MemoryLog(), { entries: [...this.entries] });
  }
  termAt = (index: number): number | undefined => (index < this.baseIndex ? undefined : Math.min(index, 1));
  /** Four entries fill a segment. */
  read = (from: number, to: number, bytesMax: number): Promise<Entry[]> => {
    const last = bytesMax === Infinity ? to : Math.min(to, from + 3);
    return Promise.resolve(from <= this.baseIndex ? [] : this.entries.slice(from - 1, last));
  };
  catchUp = (): Promise<void> => Promise.resolve();
  readOffsetMs = (): Promise<number> => Promise.resolve(1000);
}

/** Lets a test decide what happens around each write. */
class FaultyTarget extends DirectoryTarget {
  intercept: (name: string, put: () => Promise<void>, signal: AbortSignal) => Promise<void> = (_, put) =>
    put();
  puts = 0;
  override canBeUnmounted = true;
  onListing = (): void => undefined;
  override put(name: string, content: Buffer | StreamedContent, call: TargetCall = {}): Promise<void> {
    this.puts += 1;
    return this.intercept(name, () => super.put(name, content, call), call.signal!);
  }
  override list(folder: string, options?: ListOptions) {
    if (folder === 'log/') this.onListing();
    return super.list(folder, options);
  }
}

const hang = async (signal: AbortSignal): Promise<never> => {
  await once(signal, 'abort');
  throw signal.reason;
};

function setUp(t: ExecutionContext) {
  const target = new FaultyTarget(temporaryTarget(t).location);
  const start = (log: MemoryLog, more: Partial<ArchiverParts> = {}, hadConflict = false): Archiver => {
    const parts: ArchiverParts = {
      ...{ target, log, clusterId: 'c', clusterName: 'kv', keys: () => undefined },
      record: { exists: () => Promise.resolve(false), write: () => Promise.resolve() },
      answersProbes: false,
      ...{ clock: systemClock, wallMs: () => Date.now() },
      maxIntervalMs: 86_400_000,
      ...{ everyMs: 3_600_000, retention: { count: 10 }, timing: TIMING, logger: pino({ level: 'silent' }) },
      openSnapshot: () =>
        Promise.resolve({
          index: log.lastIndex,
          term: 1,
          bytes: 4,
          data: Readable.from([Buffer.from('full')]),
        }),
      ...more,
    };
    const archiver = new Archiver(parts, {
      wasUsed: false,
      hadConflict,
      failed: () => undefined,
      replaced: () => undefined,
    });
    t.teardown(() => archiver.stop());
    return archiver;
  };
  return { target, log: new MemoryLog(), start };
}

function whenArchived(archiver: Archiver, log: MemoryLog): Promise<true> {
  const isDone = (): boolean =>
    archiver.state === 'ok' &&
    archiver.isCatalogComplete &&
    !archiver.isOwnerRecordDue &&
    archiver.catalog?.newest?.index === log.lastIndex;
  return waitFor(`revision ${log.lastIndex} in the archive`, isDone, DEADLINE_MS);
}

function whenState(archiver: Archiver, state: Archiver['state']): Promise<true> {
  return waitFor(`the state ${state}`, () => archiver.state === state, DEADLINE_MS);
}

/** The oldest full backup and the segments give exactly the log, and the catalog is right. */
async function assertComplete(
  t: ExecutionContext,
  target: DirectoryTarget,
  archiver: Archiver,
  log: MemoryLog,
) {
  const { fullBackups, spans, gaps } = await readCatalog(target);
  const entries = (await readEntries(target, 0)).map(({ timeMs: _, ...entry }) => entry);
  t.deepEqual(entries, log.entries.slice(fullBackups[0]!.index));
  t.deepEqual(gaps, []);
  t.deepEqual(archiver.catalog?.spans, spans);
}

test('the next leader continues the archive where the last one stopped, with its times', async (t) => {
  const { target, log, start } = setUp(t);
  const first = start(log);
  await whenArchived(first, log);
  log.append(10);
  await whenArchived(first, log);
  first.stop();
  log.append(5);
  log.readOffsetMs = () => Promise.resolve(9000);
  const second = start(log);
  await whenArchived(second, log);
  await assertComplete(t, target, second, log);
  t.like((await readEntries(target, 0)).at(-1), { index: 17, timeMs: 1017 });
  const { fullBackups, segmentCount, segmentBytes } = await readCatalog(target);
  t.is(fullBackups.length, 1);
  t.like(second.catalog, { segmentCount, segmentBytes });
});

longTest('a deposed leader that still ships does no harm to the archive', async (t) => {
  const { target, log, start } = setUp(t);
  const first = start(log);
  await whenArchived(first, log);
  const second = start(log);
  for (let round = 0; round < 5; round += 1) {
    log.append(1 + round * 2);
    await Promise.all([whenArchived(first, log), whenArchived(second, log)]);
  }
  await assertComplete(t, target, second, log);
});

longTest('an idle cluster writes nothing, but notices that its target has gone', async (t) => {
  const { target, log, start } = setUp(t);
  const archiver = start(log, { everyMs: 1 });
  await whenArchived(archiver, log);
  const { puts } = target;
  let listings = 0;
  target.onListing = () => void (listings += 1);
  await waitFor('three checks', () => listings >= 3, DEADLINE_MS);
  t.is(target.puts, puts);
  const moved = path.join(temporaryTarget(t).location, 'moved');
  renameSync(target.location, moved);
  await waitFor('the error', () => archiver.error?.endsWith('does not exist'), DEADLINE_MS);
  log.append(9);
  t.false(existsSync(target.location));
  renameSync(moved, target.location);
  const isBackedUp = (): boolean => archiver.catalog?.fullBackups.at(-1)?.index === log.lastIndex;
  await waitFor('the next full backup', isBackedUp, DEADLINE_MS);
  await assertComplete(t, target, archiver, log);
});

longTest('writes to the target that fail, hang, or succeed unnoticed leave no gap', async (t) => {
  const { target, log, start } = setUp(t);
  const archiver = start(log, { timing: { ...TIMING, stallMs: 500 } });
  await whenArchived(archiver, log);
  const full = new ArchiveError('unavailable', 'no space left');
  const { intercept } = target;
  const faults: [RegExp, FaultyTarget['intercept']][] = [
    [/no space left/, () => Promise.reject(full)],
    [/has not responded for 1 s/, (_, __, signal) => hang(signal)],
  ];
  for (const [message, fault] of faults) {
    target.intercept = fault;
    log.append(9);
    await waitFor(String(message), () => message.test(archiver.error ?? ''), DEADLINE_MS);
    t.is(archiver.state, 'failing');
    target.intercept = intercept;
    await whenArchived(archiver, log);
  }
  target.intercept = (_, put) => put().then(() => Promise.reject(full));
  log.append(9);
  await whenArchived(archiver, log);
  await assertComplete(t, target, archiver, log);
  t.is(archiver.catalog?.segmentCount, (await readCatalog(target)).segmentCount);
});

longTest('when the log is gone, the archive gets a gap that a full backup ends', async (t) => {
  const { target, log, start } = setUp(t);
  const archiver = start(log);
  await whenArchived(archiver, log);
  log.append(10);
  log.baseIndex = 8;
  await whenArchived(archiver, log);
  log.append(3);
  await whenArchived(archiver, log);
  const { gaps } = await readCatalog(target);
  t.deepEqual(
    gaps.map(({ after, before }) => [after.index, before?.index]),
    [[2, 12]],
  );
  t.deepEqual(archiver.catalog?.gaps, gaps);
  t.is((await readEntries(target, -1)).length, 3);
});

longTest('a full backup that hangs holds up neither the segments nor the stop', async (t) => {
  const { target, log, start } = setUp(t);
  const archiver = start(log, { everyMs: 1 });
  await whenArchived(archiver, log);
  target.intercept = (name, put, signal) => (name.startsWith('full/') ? hang(signal) : put());
  log.append(1);
  await waitFor('the upload', () => archiver.upload, DEADLINE_MS);
  log.append(9);
  await whenArchived(archiver, log);
  log.append(9);
  await archiver.finish(DEADLINE_MS);
  await assertComplete(t, target, archiver, log);
  t.is(archiver.catalog?.fullBackups.length, 1);
});

test('a stop does not wait for a target that hangs', async (t) => {
  const { target, log, start } = setUp(t);
  const archiver = start(log);
  await whenArchived(archiver, log);
  target.intercept = () => new Promise(() => undefined);
  log.append(1);
  await archiver.finish(10);
  t.is(archiver.shippedIndex, 2);
});

test('full backups follow the changes, and only the newest ones stay', async (t) => {
  const { target, log, start } = setUp(t);
  const archiver = start(log, { everyMs: 1, retention: { count: 2 } });
  await whenArchived(archiver, log);
  for (const kept of ['2,6', '6,10', '10,14']) {
    log.append(4);
    const indexes = (): string | undefined => archiver.catalog?.fullBackups.map(({ index }) => index).join();
    await waitFor(`the full backups ${kept}`, () => indexes() === kept, DEADLINE_MS);
  }
  await waitFor(
    'old segments to go',
    async () => (await readCatalog(target)).segmentCount === 2,
    DEADLINE_MS,
  );
  await assertComplete(t, target, archiver, log);
});

/** Full backups of 40,000 bytes, of which one may follow the other at once. */
function largeStore(log: MemoryLog): Partial<ArchiverParts> {
  const bytes = 40_000;
  return {
    everyMs: 1,
    openSnapshot: () =>
      Promise.resolve({ index: log.lastIndex, term: 1, bytes, data: Readable.from([Buffer.alloc(bytes)]) }),
  };
}

longTest('a full backup waits for changes of a quarter of its size, also across leaders', async (t) => {
  const { target, log, start } = setUp(t);
  let archiver = start(log, largeStore(log));
  await whenArchived(archiver, log);
  // Each segment takes about 4,000 bytes, so every third one is followed by a full backup.
  for (let round = 1; round <= 9; round += 1) {
    if (round === 5 || round === 9) {
      archiver.stop();
      archiver = start(log, largeStore(log));
    }
    log.append(1, randomBytes(3000).toString('base64'));
    await whenArchived(archiver, log);
    const isDone = (): boolean =>
      round % 3 > 0 || archiver.catalog?.fullBackups.at(-1)?.index === log.lastIndex;
    await waitFor(`the full backup of round ${round}`, isDone, DEADLINE_MS);
    let listings = 0;
    target.onListing = () => void (listings += 1);
    await waitFor('the next check', () => listings > 0, DEADLINE_MS);
  }
  t.deepEqual(
    archiver.catalog?.fullBackups.map(({ index }) => index),
    [2, 5, 8, 11],
  );
  await assertComplete(t, target, archiver, log);
});

test('after the longest interval, a full backup follows the smallest change', async (t) => {
  const { log, start } = setUp(t);
  const archiver = start(log, { ...largeStore(log), maxIntervalMs: 20 });
  await whenArchived(archiver, log);
  log.append(1);
  await waitFor('a second full backup', () => archiver.catalog?.fullBackups.length === 2, DEADLINE_MS);
  t.is(archiver.catalog?.fullBackups.at(-1)?.index, 3);
});

test('a new leader reports no gap while it is still listing the older segments', async (t) => {
  const { target, log, start } = setUp(t);
  const first = start(log, { everyMs: 1 });
  await whenArchived(first, log);
  log.append(9);
  await waitFor('a second full backup', () => first.catalog?.fullBackups.length === 2, DEADLINE_MS);
  first.stop();
  const seen: unknown[] = [];
  const second = start(log);
  target.onListing = () => void seen.push(describeProgress(second, NO_PROGRESS).newestGap);
  await whenArchived(second, log);
  t.deepEqual([...new Set(seen)], [null]);
});

test('the empty mount point of a target is an outage, and gets no new archive', async (t) => {
  const { target, log, start } = setUp(t);
  const archiver = start(log);
  await whenArchived(archiver, log);
  const volume = path.join(temporaryTarget(t).location, 'volume');
  renameSync(target.location, volume);
  mkdirSync(target.location);
  log.append(3);
  const isNoticed = (): boolean => /mount it again/.test(archiver.error ?? '');
  await waitFor('an error or a write', () => isNoticed() || archiver.shippedIndex === 5, DEADLINE_MS);
  t.deepEqual(readdirSync(target.location), []);
  renameSync(volume, target.location);
  await whenArchived(archiver, log);
  await assertComplete(t, target, archiver, log);
});

test('a damaged marker is named, and written again once it is deleted', async (t) => {
  const { target, log, start } = setUp(t);
  const archiver = start(log);
  await whenArchived(archiver, log);
  await target.put('archive.json', Buffer.from('{'));
  await whenState(archiver, 'failing');
  t.regex(archiver.error ?? '', /is damaged; delete it/);
  await target.delete(['archive.json']);
  await whenArchived(archiver, log);
  await assertComplete(t, target, archiver, log);
});

test('a bucket that was emptied gets a new archive', async (t) => {
  const { target, log, start } = setUp(t);
  target.canBeUnmounted = false;
  const archiver = start(log, { timing: { ...TIMING, checkMs: DEADLINE_MS } });
  await whenArchived(archiver, log);
  for (const name of readdirSync(target.location))
    rmSync(path.join(target.location, name), { recursive: true });
  log.append(3);
  await whenArchived(archiver, log);
  await assertComplete(t, target, archiver, log);
  t.like(archiver.catalog?.fullBackups, [{ index: 5 }]);
});

test('a leader that finds the newest segment damaged writes a full backup', async (t) => {
  const { target, log, start } = setUp(t);
  const first = start(log);
  await whenArchived(first, log);
  log.append(2);
  await first.finish(DEADLINE_MS);
  await target.put((await listNames(target)).at(-1)!, Buffer.from('damaged'));
  log.append(1);
  await whenArchived(start(log), log);
  t.like((await readCatalog(target)).fullBackups, [{ index: 2 }, { index: 5 }]);
});

longTest('another cluster, and a copy of this one, write no backups into its archive', async (t) => {
  const { target, log, start } = setUp(t);
  const owner = start(log);
  await whenArchived(owner, log);
  const [behind, diverged] = [log.copy(), log.copy()];
  diverged.append(9, 'of the copy');
  log.append(3);
  await whenArchived(owner, log);
  const { puts } = target;
  const others: [Archiver, RegExp][] = [
    [start(log, { clusterId: 'restored' }), /archive of cluster kv \(c\), but this is cluster restored/],
    [start(behind), /goes beyond revision 2, .* of this cluster/],
    [start(diverged), /differs at revision 3 from the log of this cluster/],
  ];
  for (const [other, message] of others) {
    await whenState(other, 'conflict');
    t.regex(other.error ?? '', message);
  }
  t.is(target.puts, puts);
  await assertComplete(t, target, owner, log);
});

longTest('of two copies of a cluster that both archive already, the second to write stops', async (t) => {
  const { target, log, start } = setUp(t);
  const one = start(log);
  await whenArchived(one, log);
  const copy = log.copy();
  const other = start(copy, { timing: { ...TIMING, checkMs: DEADLINE_MS } });
  await whenArchived(other, copy);
  log.append(2);
  await whenArchived(one, log);
  copy.append(5, 'of the copy');
  await whenState(other, 'conflict');
  log.append(2);
  await whenArchived(one, log);
  await assertComplete(t, target, one, log);
});

longTest(
  'a copy that has seen the conflict stays out when its log no longer reaches the archive',
  async (t) => {
    const { target, log, start } = setUp(t);
    const owner = start(log);
    await whenArchived(owner, log);
    const copy = log.copy();
    copy.append(20, 'of the copy');
    log.append(3);
    await whenArchived(owner, log);
    const names = await listNames(target);
    const leader = start(copy, { retention: { count: 1 } });
    await whenState(leader, 'conflict');
    copy.baseIndex = 15;
    const nextLeader = start(copy, { retention: { count: 1 } }, true);
    for (const other of [leader, nextLeader]) {
      const hasDecided = (): boolean =>
        other.state === 'ok' || /is older than the log/.test(other.error ?? '');
      await waitFor('the next attempt', hasDecided, DEADLINE_MS);
      t.is(other.state, 'conflict');
    }
    t.deepEqual(await listNames(target), [...names, 'generations/forked'].sort());
  },
);

longTest('a full target is pruned by a lower keep, and then takes segments again', async (t) => {
  const { target, log, start } = setUp(t);
  const first = start(log, { everyMs: 1 });
  await whenArchived(first, log);
  for (const count of [2, 3]) {
    log.append(4);
    await waitFor('a full backup', () => first.catalog?.fullBackups.length === count, DEADLINE_MS);
  }
  first.stop();
  target.intercept = async (_, put) => {
    if ((await readCatalog(target)).fullBackups.length > 1) throw new ArchiveError('unavailable', 'no space');
    return put();
  };
  log.append(1);
  const second = start(log, { retention: { count: 1 } });
  await whenArchived(second, log);
  await assertComplete(t, target, second, log);
});

longTest('the leader merges old segments', async (t) => {
  const { log, start } = setUp(t);
  const s3 = await startS3(t);
  const target = openS3(t, s3);
  log.append(2000);
  s3.objects.set(fullBackupName({ index: 1, term: 1, timeMs: Date.now() }), Buffer.from('full'));
  for (let index = 2; index <= log.lastIndex; index += 1) await addSegment(s3, index, index);
  const archiver = start(log, { target });
  await waitFor('1,000 segments are one', () => archiver.catalog?.segmentCount === 1002);
  log.append(1);
  await whenArchived(archiver, log);
  t.is((await readEntries(target, 0)).length, log.lastIndex - 1);
});

test('a node that stops behind the archive accepts it only if it follows from its own log', async (t) => {
  const { target, log, start } = setUp(t);
  const leader = start(log);
  await whenArchived(leader, log);
  const [follower, copy] = [log.copy(), log.copy()];
  follower.append(1);
  copy.append(1, 'another value');
  log.append(10);
  await whenArchived(leader, log);
  const { puts } = target;
  const archivers = [follower, copy].map((own) => start(Object.assign(own, { isLeading: false })));
  await Promise.all(archivers.map((archiver) => archiver.finish(DEADLINE_MS)));
  t.deepEqual(
    archivers.map(({ state }) => state),
    ['ok', 'conflict'],
  );
  t.is(target.puts, puts);
});

const OLD_KEY = wrappingKey(Buffer.alloc(32, 1));
const NEW_KEY = wrappingKey(Buffer.alloc(32, 2));

/** The parts of a leader that knows both keys, and the revisions that it announces for a key. */
function encryptWith(log: MemoryLog, current: WrappingKey) {
  const keys = { current, all: [OLD_KEY, NEW_KEY] };
  const announced: string[] = [];
  const write = (line: string): void =>
    void announced.push(...(/(\w+) alone restores .*? revision (\d+)/.exec(line)?.slice(1) ?? []));
  const parts: Partial<ArchiverParts> = {
    keys: () => keys,
    logger: pino({}, { write }),
    async openSnapshot() {
      const index = log.lastIndex;
      const content = await buffer(encryptedBackup(Readable.from([Buffer.from('full')]), keys.current));
      return { index, term: 1, bytes: content.length, data: Readable.from([content]) };
    },
  };
  return { keys, parts, announced };
}

longTest('a key rotation is announced only after its full backup, even without writes', async (t) => {
  const { target, log, start } = setUp(t);
  const { keys, parts, announced } = encryptWith(log, OLD_KEY);
  // The clock is set back at the rotation, which must not make the old backup sort last.
  const archiver = start(log, { ...parts, wallMs: () => (keys.current === OLD_KEY ? 9000 : 5000) });
  await whenArchived(archiver, log);
  target.intercept = () => Promise.reject(new ArchiveError('unavailable', 'no space left'));
  keys.current = NEW_KEY;
  t.is(archiver.state, 'starting');
  await whenState(archiver, 'failing');
  t.deepEqual(announced, []);
  target.intercept = (_, put) => put();
  await whenArchived(archiver, log);
  t.deepEqual(announced, [NEW_KEY.id, '2']);
  archiver.stop();
  await whenArchived(start(log, parts), log);
  t.is((await readCatalog(target)).fullBackups.length, 2);
});

for (const [where, history] of [
  ['the full backup', [OLD_KEY, NEW_KEY]],
  ['the newest segment', [NEW_KEY, NEW_KEY, OLD_KEY]],
  ['an earlier segment', [NEW_KEY, OLD_KEY, NEW_KEY]],
] as const)
  tableTest(`a new leader completes a key rotation if ${where} has the old key`, async (t) => {
    const { target, log, start } = setUp(t);
    for (const [at, key] of history.entries()) {
      log.append(2);
      const earlier = start(log, encryptWith(log, key).parts);
      if (at === 0) await whenArchived(earlier, log);
      await waitFor('the segment', () => earlier.shippedIndex === log.lastIndex);
      earlier.stop();
      target.intercept = (name, put, signal) => (name.startsWith('full/') ? hang(signal) : put());
    }
    target.intercept = (_, put) => put();
    const { parts, announced } = encryptWith(log, NEW_KEY);
    const archiver = start(log, parts);
    await whenArchived(archiver, log);
    t.deepEqual(announced, [NEW_KEY.id, String(log.lastIndex)]);
    log.append(1);
    await whenArchived(archiver, log);
    t.is((await readEntries(target, -1, { current: NEW_KEY, all: [NEW_KEY] })).length, 1);
  });
