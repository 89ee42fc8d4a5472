import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import test from 'ava';
import { loadEngine, probe } from '../../../persistence/engine/load-engine.js';
import { engineContract } from '../../support/contracts/engine.js';
import { tombstoneContract } from '../../support/contracts/tombstones.js';
import { inTemporaryDirectory } from '../directories.js';
import { onEachEngine } from '../engines.js';
import { longTest, tableTest } from '../../support/size.js';

onEachEngine((engine) => {
  engineContract(test, { engine, inTemporaryDirectory });
  engineContract(test, { engine, inTemporaryDirectory, key: 'b1'.repeat(32) });
  tombstoneContract(test, { engine, inTemporaryDirectory });
  tableTest(`${engine.name} is loaded by its name`, async (t) => {
    t.is(await loadEngine(engine.name), engine);
    t.is(await probe(engine.name), undefined);
  });
});

longTest('a package is tested in a separate process', (t) =>
  inTemporaryDirectory(async (directory) => {
    const cases: [string, RegExp][] = [
      ['process.abort()', /crashes the process with SIGABRT/],
      [
        'throw new Error("No native build was found\\nfor this platform")',
        /^Error: No native build was found$/,
      ],
      ['process.exit(7)', /exit code 7/],
    ];
    for (const [source, fault] of cases) {
      const file = path.join(directory, 'binding.cjs');
      await writeFile(file, source);
      t.regex((await probe(file)) ?? 'it loads', fault);
    }
    t.is(await probe('no-such-package'), 'it is not installed');
  }),
);
