/** The package `quorumkv` is enough for whoever has installed only it. */

import { spawnSync } from 'node:child_process';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { consumer } from '../../../client/consumer.js';
import { pack, run } from '../../../real/programs.js';

/** The files that a compiled file or its types import, relative to the root. */
function reached(file: string, found = new Set<string>()): Set<string> {
  if (found.has(file)) return found;
  found.add(file);
  const text = readFileSync(path.join(ROOT, file), 'utf8');
  for (const [, target = ''] of text.matchAll(/(?:from|import) '(\.[^']+)'/g))
    reached(
      path.join(path.dirname(file), file.endsWith('.d.ts') ? target.replace(/\.js$/, '.d.ts') : target),
      found,
    );
  return found;
}

test('the package contains everything that it needs', async (t) => {
  const listing = await run(ROOT, ['tar', '--list', '--file', await pack(t, 'server')]);
  const files = new Set(listing.split('\n').map((file) => path.relative('package', file)));
  const needed = [
    ...reached('dist/bundle/testing.js'),
    ...reached('dist/apps/testing/index.d.ts'),
    ...reached('dist/server/embedded/index.d.ts'),
    ...reached('dist/types/apps/testing/index.d.ts'),
    ...reached('dist/types/server/embedded/index.d.ts'),
    'dist/types/package.json',
    'dist/answer-schemas.json',
    'dist/sbom.cdx.json',
    'dist/THIRD-PARTY-NOTICES.txt',
  ];
  t.true(needed.includes('dist/apps/testing/faults/fault-kinds.d.ts'));
  t.deepEqual(
    needed.filter((file) => !files.has(file)),
    [],
  );
  t.false(files.has('dist/apps/testing/cluster/cluster.js'), 'it is in the bundle');
});

test('every package that the programs import is declared as a dependency', (t) => {
  const manifest = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as Record<
    string,
    object
  >;
  const declared = ['dependencies', 'optionalDependencies', 'peerDependencies'].flatMap((field) =>
    Object.keys(manifest[field] ?? {}),
  );
  const folder = path.join(ROOT, 'dist/bundle');
  const imported = readdirSync(folder)
    .flatMap((file) => [
      ...readFileSync(path.join(folder, file), 'utf8').matchAll(
        /(?:^import .*?|\b(?:import|require)\()"((?:@[\w-]+\/)?\w[^"/]*)/gm,
      ),
    ])
    .map(([, name = '']) => name);
  t.true(imported.includes('koa'));
  t.deepEqual(
    imported.filter((name) => !isBuiltin(name) && !declared.includes(name) && name !== 'quorumkv'),
    [],
  );
});

interface LockedPackage {
  readonly version: string;
  readonly hasInstallScript?: true;
  readonly dev?: true;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly optionalDependencies?: Readonly<Record<string, string>>;
}

const { packages: LOCKED } = JSON.parse(readFileSync(path.join(ROOT, 'package-lock.json'), 'utf8')) as {
  packages: Readonly<Record<string, LockedPackage>>;
};

test('no dependency has an install script, since pnpm would refuse it', (t) => {
  t.deepEqual(
    Object.keys(LOCKED).filter((name) => LOCKED[name]!.hasInstallScript && !LOCKED[name]!.dev),
    [],
  );
});

test('what the vendored packages load is declared, in the versions that they ask for', (t) => {
  const { dependencies = {}, optionalDependencies = {} } = LOCKED['']!;
  // Of two ranges for one package, the later is the narrower.
  const needed = ['classic-level', 'rocksdb-native', '@photostructure/sqlite']
    .flatMap((name) => Object.entries(LOCKED[`node_modules/${name}`]!.dependencies ?? {}))
    // These are headers for a compiler.
    .filter(([name]) => name !== 'napi-macros' && name !== 'node-addon-api');
  t.like(dependencies, Object.fromEntries(needed));
  for (const cpu of ['arm64', 'x64'])
    t.is(optionalDependencies[`@koromix/koffi-linux-${cpu}`], LOCKED['node_modules/koffi']!.version);
});

// The first ignores the field `exports`, and the second refuses declarations of ES modules.
for (const module of ['commonjs', 'node16'])
  test(`every export has types in a CommonJS program under module: ${module}`, async (t) => {
    const cwd = await consumer(t, 'quorumkv');
    const { exports } = JSON.parse(readFileSync(path.join(ROOT, 'package.json'), 'utf8')) as {
      exports: object;
    };
    const imports = Object.keys(exports)
      .filter((name) => !name.endsWith('.json'))
      .map((name, at) => `export * as export${at} from '${path.posix.join('quorumkv', name)}';`);
    const use = `
    import { startNode } from 'quorumkv/node';
    // @ts-expect-error a key is a string
    void startNode({}).then(({ kv }) => kv.get(1));`;
    writeFileSync(path.join(cwd, 'main.ts'), imports.join('\n') + use);
    const options = `--module ${module} --target es2022 --lib es2022 --strict --skipLibCheck --preserveSymlinks`;
    const args = [path.join(ROOT, 'node_modules/typescript/bin/tsc'), ...options.split(' '), 'main.ts'];
    t.like(spawnSync(process.execPath, args, { cwd, encoding: 'utf8' }), { stdout: '', status: 0 });
  });

test('the first pages of the manual import from this package alone', (t) => {
  for (const page of ['README.md', 'docs/getting-started.md', 'docs/applications/first-job.md']) {
    const names = readFileSync(path.join(ROOT, page), 'utf8').match(/(?<=from ')quorumkv[\w-]*/g);
    t.deepEqual([...new Set(names)], ['quorumkv'], page);
  }
});
