import { spawn } from 'node:child_process';
import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { rm } from 'node:fs/promises';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { claimDirectory } from '../../persistence/directory/claim.js';
import type { Engine } from '../../persistence/engine/engine.js';
import { StorageError } from '../../persistence/errors.js';
import { openLogFiles } from '../../persistence/log/files/log-files.js';
import type { StateBatch } from '../../persistence/state-store.js';
import { openDiskStateStore } from '../../persistence/state/disk-state-store.js';
import { ALL, readOf } from '../support/contracts/log-store.js';
import { appliedAt, scanOf, valuesOf, written } from '../support/contracts/state-store.js';
import { bySize, longTest, tableTest } from '../support/size.js';
import { inTemporaryDirectory, unexpected } from './directories.js';
import { onEachEngine } from './engines.js';

const WRITER = path.join(import.meta.dirname, 'crash-writer.js');

interface Writer {
  readonly child: ChildProcess;
  /** Collects its output until `enough` returns true. */
  linesUntil(enough: (line: string) => boolean): Promise<readonly string[]>;
  kill(): Promise<void>;
}

function startWriter(dataDir: string, engine: Engine, ...options: readonly 'keep'[]): Writer {
  const child = spawn(process.execPath, [WRITER, dataDir, engine.name, ...options], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  const exited = once(child, 'exit');
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    child,
    async linesUntil(enough) {
      const seen: string[] = [];
      for (;;) {
        const next = await lines.next();
        if (next.done === true) throw new Error(`the writer ended after ${seen.at(-1) ?? 'nothing'}`);
        seen.push(next.value);
        if (enough(next.value)) return seen;
      }
    },
    async kill() {
      child.kill('SIGKILL');
      await exited;
    },
  };
}

/** The numbers of the last line that starts with `word`. */
function lastOf(lines: readonly string[], word: string): number[] {
  const line = lines.findLast((each) => each.startsWith(`${word} `));
  return (line ?? '').split(' ').slice(1).map(Number);
}

onEachEngine((engine) => {
  tableTest(`${engine.name}: completed writes survive repeated kills`, (t) =>
    inTemporaryDirectory(async (dataDir) => {
      let before = 0;
      const bases = new Set<number>();
      for (let round = 0; round < bySize({ short: 2, long: 4 }); round += 1) {
        const writer = startWriter(dataDir, engine);
        let lines: readonly string[];
        try {
          let appends = 20 + round * 7;
          let replacements = round;
          lines = await writer.linesUntil((line) => {
            if (line === 'restored') replacements -= 1;
            if (line.startsWith('log ')) appends -= 1;
            return appends <= 0 && replacements <= 0;
          });
        } finally {
          await writer.kill();
        }
        const [index = 0, term = 0] = lastOf(lines, 'log');
        t.true(index > before);
        const options = { owner: 'node1', tailBytesMax: ALL, fatal: unexpected };
        const { store, recovered } = await openLogFiles(path.join(dataDir, 'log'), options);
        // A write in flight at the kill may be present or not. A replacement may have removed at
        // most one entry.
        t.true(recovered.lastIndex >= index);
        t.true((recovered.hardState?.term ?? 0) >= term);
        t.is(recovered.hardState?.vote, `node${(recovered.hardState?.term ?? 0) % 3}`);
        const { base } = recovered;
        t.true(base.index >= (lastOf(lines, 'base')[0] ?? 0));
        t.is(recovered.tail.length, recovered.lastIndex - base.index);
        for (const entry of recovered.tail) {
          t.is(Buffer.from(entry.data).toString(), `${entry.index}@${entry.term}`);
        }
        t.deepEqual(await readOf(store, base.index + 1, recovered.lastIndex), recovered.tail);
        await store.close();
        before = recovered.lastIndex;

        const [applied = 0] = lastOf(lines, 'state');
        const state = await openDiskStateStore({
          engine,
          directory: path.join(dataDir, 'state'),
          fatal: unexpected,
        });
        t.true(state.recovered.index >= applied);
        const scan = await scanOf(state);
        t.is(scan.entries.length, state.recovered.index === 0 ? 0 : state.recovered.index + 1);
        const [last] = await valuesOf(state, ['last']);
        t.is(last?.toString() ?? '0', String(state.recovered.index));
        await state.close();
        bases.add(base.index);
      }
      // Otherwise there was nothing to interrupt.
      t.true(bases.size > 1);
    }),
  );

  longTest(`${engine.name}: a directory in use is refused, until its process has ended`, (t) =>
    inTemporaryDirectory(async (dataDir) => {
      // For a moment within a replacement, neither the old state nor the new one is open.
      const writer = startWriter(dataDir, engine, 'keep');
      try {
        await writer.linesUntil((line) => line === 'ready');
        const state = path.join(dataDir, 'state');
        const openings: readonly (readonly [string, () => Promise<unknown>])[] = [
          [dataDir, () => claimDirectory(dataDir, engine.name)],
          [state, () => openDiskStateStore({ engine, directory: state, fatal: unexpected })],
        ];
        for (const [directory, open] of openings) {
          const error = await t.throwsAsync(open(), { instanceOf: StorageError });
          t.is(error.fault, 'unusable');
          t.true(error.message.startsWith(directory));
          t.regex(error.message, /is in use by a running process.*raft\.dataDir/);
          t.notRegex(error.message, /\n/);
        }
      } finally {
        await writer.kill();
      }
      const first = await claimDirectory(dataDir, engine.name);
      await t.throwsAsync(claimDirectory(dataDir, engine.name), { message: /in use/ });
      await first.release();
      await (await claimDirectory(dataDir, engine.name)).release();
    }),
  );

  tableTest(`${engine.name}: a failed write is reported once, and no callback follows`, (t) =>
    inTemporaryDirectory(async (dataDir) => {
      const directory = path.join(dataDir, 'state');
      const errors: StorageError[] = [];
      let callbacksAfter = 0;
      const store = await openDiskStateStore({ engine, directory, fatal: (error) => errors.push(error) });
      const data = Buffer.alloc(1024 * 1024);
      const batchAt = (index: number): StateBatch => ({
        applied: appliedAt(index),
        puts: [[`row${index}`, data]],
        deletes: [],
      });
      await written(store, batchAt(1));
      // Open files stay writable; the first new file fails, whether the engine's or that of the
      // checksums.
      await rm(directory, { recursive: true, maxRetries: 20, retryDelay: 10 });
      await new Promise<void>((resolve, reject) => {
        const write = (index: number): void => {
          if (index > 100) {
            reject(new Error('no write failed'));
            return;
          }
          store.write(batchAt(index), () => {
            if (errors.length > 0) callbacksAfter += 1;
            write(index + 1);
          });
          // A read runs beside every write: one that is in flight when the write fails must not
          // call back either.
          store.getMany(['row1'], () => {
            if (errors.length > 0) callbacksAfter += 1;
          });
          if (errors.length > 0) resolve();
        };
        const watch = (): void => {
          if (errors.length > 0) resolve();
          else setImmediate(watch);
        };
        write(2);
        watch();
      });
      store.getMany(['row1'], () => (callbacksAfter += 1));
      await store.close();
      t.is(errors.length, 1);
      t.is(errors[0]?.fault, 'write');
      t.true(errors[0]?.message.includes(directory));
      t.is(callbacksAfter, 0);
    }),
  );
});
