/**
 * Damage of every kind to the files of a small log. It must be refused, affect only unused data, or
 * remove the end of the log, which the watermark detects.
 */

import type { ExecutionContext } from 'ava';
import test from 'ava';
import fc from 'fast-check';
import { checkLog } from '../../../persistence/log/check-log.js';
import { lastPositionOf } from '../../../persistence/log/log-shape.js';
import { StorageError } from '../../../persistence/errors.js';
import type { OpenedLog } from '../../../persistence/log/files/log-files.js';
import { openLogIn } from '../../../persistence/log/files/log-files.js';
import type { RecoveredLog } from '../../../persistence/log-store.js';
import {
  ALL,
  appended,
  compacted,
  entriesOf,
  hardState,
  plain,
  reset,
} from '../../support/contracts/log-store.js';
import { unexpected } from '../directories.js';
import { bySize, longTest } from '../../support/size.js';
import type { SimulatedDisk } from './simulated-disk.js';
import { simulatedDisk } from './simulated-disk.js';

type Files = ReadonlyMap<string, Buffer>;

function open({ directory }: SimulatedDisk, owner = 'node1'): Promise<OpenedLog> {
  return openLogIn(directory, { owner, tailBytesMax: ALL, fatal: unexpected, segmentBytes: 700 });
}

/** The files on disk, and the log that they hold. */
interface Whole {
  readonly files: Files;
  readonly log: RecoveredLog;
}

/** Three files or more, with entries that were replaced, and a base in the first file. */
async function wholeLog(owner = 'node1'): Promise<Whole> {
  const disk = simulatedDisk();
  const { store } = await open(disk, owner);
  for (let first = 1; first < 30; first += 3)
    await appended(store, {
      entries: entriesOf(first, first + 2, 1),
      hardState: hardState(1, 'node1', first - 1),
    });
  await compacted(store, { index: 14, term: 1 });
  for (let first = 29; first < 50; first += 4)
    await appended(store, {
      entries: entriesOf(first, first + 3, 2),
      hardState: hardState(2, 'node2', first - 1),
    });
  await store.close();
  return wholeOf(disk, owner);
}

async function wholeOf(disk: SimulatedDisk, owner?: string): Promise<Whole> {
  const files = new Map([...disk.files].map(([name, { bytes }]) => [name, Buffer.from(bytes)]));
  const { store, recovered } = await open(disk, owner);
  await store.close();
  return { files, log: recovered };
}

/** The entries after `base`, and the hard state, for comparison. */
function kept({ tail, hardState: promise }: RecoveredLog, base: number): unknown {
  return {
    entries: plain(tail.filter(({ index }) => index > base)),
    term: promise?.term,
    vote: promise?.vote,
  };
}

type Outcome = 'refused' | 'shorter' | 'whole';

/** Opens what is left of a log, and compares it with the original. */
async function outcomeOf(t: ExecutionContext, whole: Whole, left: Files, what: string): Promise<Outcome> {
  const disk = simulatedDisk(left);
  let opened: OpenedLog;
  try {
    opened = await open(disk);
  } catch (error) {
    if (!(error instanceof StorageError)) throw error;
    t.is(error.fault, 'damaged', what);
    t.regex(
      error.message,
      /^\/simulated: (\d{8}\.log is damaged: |log entry \d+ is missing: there is no \d{8}\.log$)/,
      what,
    );
    // The files are not changed, so that they can be examined.
    for (const [name, bytes] of left) t.true(disk.files.get(name)?.bytes.equals(bytes), what);
    return 'refused';
  }
  await opened.store.close();
  const { log } = whole;
  const { term = 0, vote } = log.hardState ?? {};
  const { kind } = checkLog(opened.recovered, {
    kind: 'found',
    mark: { term, vote, last: lastPositionOf(log) },
  });
  if (kind === 'damaged') return 'shorter';
  t.deepEqual(kept(opened.recovered, log.base.index), kept(log, log.base.index), what);
  return 'whole';
}

function changed(files: Files, name: string, change: (bytes: Buffer) => Buffer): Files {
  return new Map(
    [...files].map(([each, bytes]) => [each, each === name ? change(Buffer.from(bytes)) : bytes]),
  );
}

/** Every byte that was written, and some of the zeros after them. */
function offsetsIn(bytes: Buffer): number[] {
  const used = bytes.findLastIndex((byte) => byte !== 0) + 1;
  const offsets = Array.from({ length: bytes.length }, (_, at) => at);
  return offsets.filter((at) => at <= used || at % 101 === 0);
}

longTest('a flipped bit in any byte is refused, or affects only unused data or the last write', async (t) => {
  const whole = await wholeLog();
  const names = [...whole.files.keys()].sort();
  t.true(names.length >= 3);
  for (const [name, bytes] of whole.files) {
    const seen = new Set<Outcome>();
    for (const at of offsetsIn(bytes)) {
      const flipped = changed(whole.files, name, (copy) => {
        copy.writeUInt8(copy.readUInt8(at) ^ (1 << (at % 8)), at);
        return copy;
      });
      seen.add(await outcomeOf(t, whole, flipped, `${name} flipped at ${at}`));
    }
    t.deepEqual(
      [...seen].sort(),
      name === names.at(-1) ? ['refused', 'shorter', 'whole'] : ['refused'],
      name,
    );
  }
});

longTest('a file truncated anywhere is refused, or only the end of the log is lost', async (t) => {
  const whole = await wholeLog();
  const newest = [...whole.files.keys()].sort().at(-1);
  for (const [name, bytes] of whole.files) {
    const used = bytes.findLastIndex((byte) => byte !== 0) + 1;
    for (const at of offsetsIn(bytes)) {
      const outcome = await outcomeOf(
        t,
        whole,
        changed(whole.files, name, (copy) => copy.subarray(0, at)),
        `${name} cut at ${at}`,
      );
      const expected = at >= used ? 'whole' : name === newest ? 'shorter' : 'refused';
      t.is(outcome, expected, `${name} cut at ${at}`);
    }
  }
});

test('missing files are detected, whichever they are', async (t) => {
  const whole = await wholeLog();
  const names = [...whole.files.keys()].sort();
  for (let missing = 1; missing < 2 ** names.length; missing += 1) {
    const left = new Map([...whole.files].filter(([name]) => (missing & (1 << names.indexOf(name))) === 0));
    const outcome = await outcomeOf(t, whole, left, `without ${missing.toString(2)}`);
    // A log may lose its end, as long as the rest still has its base.
    const isBeginning = [...left.keys()].sort().every((name, i) => name === names[i]);
    t.not(outcome, 'whole', `without ${missing.toString(2)}`);
    if (!isBeginning) t.is(outcome, 'refused', `without ${missing.toString(2)}`);
    if (left.size === 0 || (isBeginning && left.size === names.length - 1)) t.is(outcome, 'shorter');
  }
});

longTest('zeroed ranges are detected, wherever they are', async (t) => {
  const whole = await wholeLog();
  const names = [...whole.files.keys()].sort();
  await fc.assert(
    fc.asyncProperty(
      fc.nat(names.length - 1),
      fc.nat(800),
      fc.integer({ min: 1, max: 800 }),
      async (file, from, length) => {
        const name = names[file] ?? '';
        const zeroed = changed(whole.files, name, (copy) => copy.fill(0, from, from + length));
        const isSame = zeroed.get(name)?.equals(whole.files.get(name) ?? Buffer.alloc(0)) === true;
        const outcome = await outcomeOf(t, whole, zeroed, `${name} without ${length} bytes from ${from}`);
        t.is(outcome === 'whole', isSame);
        if (!isSame && name !== names.at(-1)) t.is(outcome, 'refused');
      },
    ),
    { numRuns: bySize({ short: 100, long: 1000 }) },
  );
});

longTest('an old version of a file is harmless, or refused', async (t) => {
  const disk = simulatedDisk();
  const { store } = await open(disk);
  /** Every version of each file. */
  const old: [string, Buffer][] = [];
  for (let first = 1; first < 60; first += 3) {
    await appended(store, {
      entries: entriesOf(first, first + 2, 1),
      hardState: hardState(1, 'node1', first - 1),
    });
    for (const [name, { bytes }] of disk.files) old.push([name, Buffer.from(bytes)]);
  }
  await compacted(store, { index: 40, term: 1 });
  await store.close();
  const whole = await wholeOf(disk);
  const names = [...whole.files.keys()].sort();
  t.false(names.includes('00000001.log'));
  for (const [name, bytes] of old) {
    const outcome = await outcomeOf(
      t,
      whole,
      new Map([...whole.files, [name, bytes]]),
      `${name} of ${bytes.length}`,
    );
    const last = old.findLast(([each]) => each === name)?.[1] ?? bytes;
    const isLast = (whole.files.get(name) ?? last).equals(bytes);
    if (isLast) t.is(outcome, 'whole', name);
    else t.is(outcome, name === names.at(-1) ? 'shorter' : 'refused', name);
  }
});

longTest('records of another file or node are refused', async (t) => {
  const whole = await wholeLog();
  const other = await wholeLog('node2');
  for (const [name, bytes] of whole.files) {
    for (const [from, content] of [...whole.files, ...other.files]) {
      if (content === bytes) continue;
      const mixed = changed(whole.files, name, () => content);
      t.is(await outcomeOf(t, whole, mixed, `${from} in place of ${name}`), 'refused');
    }
  }
  t.is(await outcomeOf(t, whole, other.files, 'the log of another node'), 'refused');
});

test('entries removed by a reset do not return with their files', async (t) => {
  const disk = simulatedDisk();
  const { store } = await open(disk);
  for (let first = 1; first < 30; first += 3)
    await appended(store, { entries: entriesOf(first, first + 2, 1), hardState: hardState(1) });
  const before = [...disk.files].map(([name, { bytes }]) => [name, Buffer.from(bytes)] as const);
  await reset(store, { index: 100, term: 1 });
  await appended(store, { entries: entriesOf(101, 102, 1) });
  await store.close();
  const whole = await wholeOf(disk);
  t.is(whole.files.size, 1);
  for (const [name, bytes] of before.slice(0, -1))
    t.is(await outcomeOf(t, whole, new Map([...whole.files, [name, bytes]]), name), 'whole');
});
