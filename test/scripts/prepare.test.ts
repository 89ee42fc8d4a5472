import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';

interface Prepare {
  readonly install: (command: readonly string[]) => Promise<number | null>;
  readonly installReason: () => string | undefined;
  readonly removeOrphans: (outputs: string) => boolean;
}

const load = () => import(pathToFileURL(path.resolve('scripts/prepare.mjs')).href) as Promise<Prepare>;

test('only compiled files without a source are removed, so that a complete build stays complete', async (t) => {
  const { removeOrphans } = await load();
  const outputs = mkdtempSync(path.join(tmpdir(), 'quorumkv-outputs-'));
  t.teardown(() => rmSync(outputs, { recursive: true }));
  const kept = ['bundle/kv.js', 'state-machine/kv/apply.js', 'ui/assets/index-D4.js'];
  for (const file of [...kept, 'kv/deleted.js', '.tsbuildinfo']) {
    mkdirSync(path.join(outputs, path.dirname(file)), { recursive: true });
    writeFileSync(path.join(outputs, file), '');
  }
  t.true(removeOrphans(outputs));
  t.false(removeOrphans(outputs));
  const left = readdirSync(outputs, { recursive: true }).filter((file) => String(file).endsWith('.js'));
  t.deepEqual(left.sort(), kept);
  t.false(readdirSync(outputs).includes('.tsbuildinfo'));
});

test.serial('packages come from the cache of npm, which asks the registry only if that fails', async (t) => {
  const { install } = await load();
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-npm-'));
  const { npm_execpath: former } = process.env;
  t.teardown(() => {
    rmSync(folder, { recursive: true });
    if (former === undefined) delete process.env['npm_execpath'];
    else process.env['npm_execpath'] = former;
  });
  const npm = path.join(folder, 'npm.js');
  const calls = path.join(folder, 'calls');
  const program = `const isCached = process.argv.includes('--prefer-offline');
    require('node:fs').appendFileSync(${JSON.stringify(calls)}, isCached ? 'cache ' : 'registry ');
    process.exit(isCached && process.argv[2] === 'outdated' ? 1 : 0);`;
  writeFileSync(npm, program);
  process.env['npm_execpath'] = npm;
  t.is(await install(['ci']), 0);
  t.is(readFileSync(calls, 'utf8'), 'cache ');
  t.is(await install(['outdated']), 0);
  t.is(readFileSync(calls, 'utf8'), 'cache cache registry ');
});

test('run.mjs hands its arguments to the compiled program, as npm start does', async (t) => {
  const { installReason } = await load();
  t.is(installReason(), undefined, 'it would install while other tests use the packages');
  const args = ['scripts/run.mjs', 'dist/scripts/cluster.js', '--help'];
  t.regex(execFileSync(process.execPath, args, { encoding: 'utf8' }), /^Usage: npm start --/m);
});
