import path from 'node:path';
import fc from 'fast-check';
import { EngineUnavailableError, StorageError } from '../../persistence/errors.js';
import { bySize, tableTest } from '../support/size.js';
import { inTemporaryDirectory } from './directories.js';
import { onEachEngine } from './engines.js';
import { damagedCopy, fill, inspect, rowsAfter } from './test-data.js';

const RUNS = bySize({ short: 2, long: 12 });

onEachEngine((engine) => {
  for (const reopen of [false, true]) {
    tableTest(
      `${engine.name}: no damage to any file leads to wrong results (${reopen ? 'table files' : 'write-ahead logs'})`,
      (t) =>
        inTemporaryDirectory(async (directory) => {
          const [whole, copy] = [path.join(directory, 'whole'), path.join(directory, 'copy')];
          await fill(whole, engine.name, reopen);
          const truth = await inspect(whole, engine.name);
          if (truth.kind !== 'intact') throw new Error('the directory is not intact to begin with');
          const rowsAt = new Map<number, string>([[truth.contents.applied, truth.contents.rows]]);
          const outcomes: Record<string, number> = {};
          const fault = fc.record({ file: fc.nat(1000), where: fc.nat(10_000_000), cut: fc.boolean() });
          await fc.assert(
            fc.asyncProperty(fault, async (drawn) => {
              const what = await damagedCopy(whole, copy, drawn);
              const seen = await inspect(copy, engine.name);
              outcomes[seen.kind] = (outcomes[seen.kind] ?? 0) + 1;
              if (seen.kind === 'incomplete') return;
              if (seen.kind !== 'intact') {
                t.true(seen.error instanceof StorageError && !/\n/.test(seen.error.message), what);
                t.false(seen.error instanceof EngineUnavailableError);
                return;
              }
              const { applied, rows, gotten, backwards, log } = seen.contents;
              t.is(log, truth.contents.log, what);
              if (!rowsAt.has(applied)) {
                const aside = path.join(directory, String(applied));
                rowsAt.set(applied, await rowsAfter(aside, engine.name, applied));
              }
              t.true(rows === rowsAt.get(applied), what);
              t.is(gotten, rows, what);
              t.is(backwards, rows, what);
            }),
            { numRuns: RUNS },
          );
          t.log(JSON.stringify(outcomes));
        }),
    );
  }
});
