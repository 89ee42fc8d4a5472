/**
 * The process that `crash.test.ts` kills. It continues from the content of the directory: appends
 * to the log, which it compacts, and writes to the state, which it replaces now and then, unless
 * started with `keep`. After each `done` it prints its progress.
 */

import { writeSync } from 'node:fs';
import path from 'node:path';
import { openLogFiles } from '../../persistence/log/files/log-files.js';
import { openDiskStateStore } from '../../persistence/state/disk-state-store.js';
import { appended, compacted, entriesOf, readOf } from '../support/contracts/log-store.js';
import { closed, finished, nextOf, restoreOf, viewOf } from '../support/contracts/state-restore.js';
import { batchOf, written } from '../support/contracts/state-store.js';
import { claimDirectory } from '../../persistence/directory/claim.js';
import type { EngineName } from '../../persistence/engine/engine.js';
import { unexpected } from './directories.js';

const dataDir = process.argv[2] ?? '';
const keepsState = process.argv[4] === 'keep';
const { engine } = await claimDirectory(dataDir, process.argv[3] as EngineName);
const log = await openLogFiles(path.join(dataDir, 'log'), {
  owner: 'node1',
  tailBytesMax: 0,
  fatal: unexpected,
  // So that it is often killed while it starts a new file.
  segmentBytes: 2000,
});
const state = await openDiskStateStore({
  engine,
  directory: path.join(dataDir, 'state'),
  fatal: unexpected,
});

const print = (line: string): void => void writeSync(1, `${line}\n`);

async function writeLog(): Promise<void> {
  let last = log.recovered.lastIndex;
  let term = (log.recovered.hardState?.term ?? 0) + 1;
  let base = log.recovered.base.index;
  const compaction = { running: false };
  /** Runs concurrently with the appends. */
  const compactTo = async (index: number): Promise<void> => {
    compaction.running = true;
    const [entry] = await readOf(log.store, index, index);
    if (entry === undefined) throw new Error(`entry ${index} is missing`);
    await compacted(log.store, { index, term: entry.term });
    base = index;
    compaction.running = false;
    print(`base ${index}`);
  };
  for (;;) {
    if (!compaction.running && last > base + 15) void compactTo(last - 8);
    // Now and then a new leader replaces the last two entries.
    const replaces = last % 7 === 0 && last > 0;
    if (replaces) term += 1;
    const first = replaces ? last - 1 : last + 1;
    const entries = entriesOf(first, first + 2, term);
    await appended(log.store, { entries, hardState: { term, vote: `node${term % 3}`, commit: first - 1 } });
    last = first + 2;
    print(`log ${last} ${term}`);
  }
}

async function writeState(): Promise<void> {
  for (let index = state.recovered.index + 1; ; index += 1) {
    await written(state, batchOf(index, { [`row${index}`]: String(index), last: String(index) }));
    print(`state ${index}`);
    if (index % 10 === 0 && !keepsState) await replaceState();
  }
}

async function replaceState(): Promise<void> {
  const view = await viewOf(state);
  const restore = await restoreOf(state);
  for (;;) {
    const rows = await nextOf(view, 100);
    if (rows.length === 0) break;
    await new Promise<void>((resolve) => restore.write(rows, resolve));
  }
  await closed(view);
  await finished(restore, view.applied);
  print('restored');
}

print('ready');
await Promise.all([writeLog(), writeState()]);
