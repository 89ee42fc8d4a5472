/**
 * The process of `power-cut.test.ts`: writes a number of batches to a state, or restores one from
 * them, persists it, and is killed at that moment. The last batches may exceed what an engine keeps
 * in one write-ahead log.
 */

import { openDiskStateStore } from '../../persistence/state/disk-state-store.js';
import type { EngineName } from '../../persistence/engine/engine.js';
import { isRowKey } from '../../persistence/state/state-rows.js';
import { loadEngine } from '../../persistence/engine/load-engine.js';
import { restoreOf } from '../support/contracts/state-restore.js';
import { appliedAt } from '../support/contracts/state-store.js';
import { unexpected } from './directories.js';

/** Compresses badly, so that the memtable grows by what is written. */
const VALUE_BYTES = 256 * 1024;

const [directory = '', engine = '', way = '', batches = ''] = process.argv.slice(2);
const state = await openDiskStateStore({
  engine: await loadEngine(engine as EngineName),
  directory,
  fatal: unexpected,
  // The test chooses its numbers of batches around this size.
  writeBufferBytes: 16 * 1024 * 1024,
  ...(way === 'files' && { blobs: { isValue: isRowKey, isEnabled: () => true } }),
});
const end = (): void => void process.kill(process.pid, 'SIGKILL');
const all = Array.from({ length: Number(batches) }, (_, at) =>
  [`row${at + 1}`, `too${at + 1}`].map((row) => [row, Buffer.alloc(VALUE_BYTES, row)] as const),
);
if (way === 'restore') {
  const restore = await restoreOf(state);
  for (const rows of all) await new Promise<void>((done) => restore.write(rows, done));
  restore.finish(appliedAt(all.length), end);
} else {
  for (const [at, puts] of all.entries())
    await new Promise<void>((done) => state.write({ applied: appliedAt(at + 1), puts, deletes: [] }, done));
  // A reference to a blob may reach the disk before any sync.
  if (way === 'files') end();
  else state.persist(end);
}
