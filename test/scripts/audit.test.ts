/** The bill of materials and the notices, against the built files of the package. */

import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import test from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { longTest } from '../support/size.js';

interface Component {
  readonly name: string;
  readonly version?: string;
  readonly cpe?: string;
  readonly purl: string;
  readonly licenses?: readonly unknown[];
  readonly evidence: { readonly occurrences: readonly { readonly location: string }[] };
}

const [BILL, NOTICES] = ['dist/sbom.cdx.json', 'dist/THIRD-PARTY-NOTICES.txt'];

const read = (file: string): string => readFileSync(path.join(ROOT, file), 'utf8');
const load = (file: string): Promise<unknown> => import(pathToFileURL(path.join(ROOT, file)).href);
const readComponents = () => (JSON.parse(read(BILL)) as { components: readonly Component[] }).components;
const filesOf = ({ evidence }: Component): string[] => evidence.occurrences.map(({ location }) => location);

/** What the compiler makes of our own source. */
const COMPILED = /^client\/dist\/(?!vendor\/)|^dist\/types\/|^dist\/(?!vendor\/).*\.d\.ts$/;

/** `npm pack --dry-run` would take many seconds, since it compresses the binaries. */
function listBuiltFiles(): string[] {
  const { files } = JSON.parse(read('package.json')) as { readonly files: readonly string[] };
  const isFile = (name: string): boolean => statSync(path.join(ROOT, name)).isFile();
  const listBelow = (folder: string): string[] =>
    readdirSync(path.join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map(
      (name) => `${folder}/${name}`,
    );
  return files
    .filter((name) => /^(client\/)?(dist|node_modules)\b/.test(name))
    .flatMap((name) => (isFile(name) ? name : listBelow(name).filter(isFile)));
}

test('each packed file is our own, or the bill of materials says whose code it has', async (t) => {
  const packed = listBuiltFiles();
  t.true(packed.includes(BILL) && packed.includes(NOTICES));

  const { readContents } = (await load('scripts/audit/contents.mjs')) as {
    readContents: () => ReadonlyMap<string, readonly string[]>;
  };
  const contents = readContents();
  const listed = new Set(readComponents().flatMap(filesOf));
  const isOwn = (file: string): boolean =>
    [BILL, NOTICES, 'dist/answer-schemas.json', 'dist/ui/icon.svg'].includes(file) ||
    COMPILED.test(file) ||
    contents.get(file)?.length === 0;
  t.deepEqual(
    packed.filter((file) => !isOwn(file) && !listed.has(file)),
    [],
    'no component names these',
  );
  t.deepEqual(
    [...listed].filter((file) => !packed.includes(file)),
    [],
    'these are not packed',
  );
});

test('the bill of materials has the native code, the bundled packages and those of the console', (t) => {
  const components = readComponents();
  const expected = {
    RocksDB: 'dist/vendor/rocksdb-native/prebuilds/',
    LevelDB: 'dist/vendor/classic-level/prebuilds/',
    Snappy: 'dist/vendor/classic-level/prebuilds/',
    SQLite: 'dist/vendor/@photostructure/sqlite/prebuilds/',
    koffi: 'dist/vendor/koffi/',
    '@aws-sdk/credential-provider-node': 'dist/bundle/aws-credentials.js',
    rolldown: 'dist/bundle/',
    superjson: 'client/dist/vendor/',
    preact: 'dist/ui/',
    uplot: 'dist/ui/',
  };
  for (const [name, place] of Object.entries(expected)) {
    const component = components.find((one) => one.name === name);
    t.regex(component?.version ?? '', /^\d+\.\d+/, name);
    t.true(component !== undefined && filesOf(component).every((file) => file.startsWith(place)), name);
  }
  t.false(read(BILL).includes(ROOT), 'it must be the same on every machine');
});

test('the native code of each binary was checked for the version that is packed', async (t) => {
  const { NATIVE_CODE } = (await load('scripts/audit/native-code.mjs')) as {
    NATIVE_CODE: Readonly<Record<string, { readonly checked: string }>>;
  };
  const native = readComponents().filter(
    (one) => one.purl.startsWith('pkg:npm/') && filesOf(one).some((file) => /\.(node|wasm)$/.test(file)),
  );
  t.deepEqual(
    Object.fromEntries(native.map(({ name, version }) => [name, version])),
    Object.fromEntries(Object.entries(NATIVE_CODE).map(([name, { checked }]) => [name, checked])),
    'look at what these binaries contain, and update scripts/audit/native-code.mjs',
  );
});

test('every component has a licence, and its text in the notices', (t) => {
  const sections = read(NOTICES)
    .split(/^={80}\n/m)
    .map((section) => section.split(/^-{80}\n/m));
  for (const { name, version, licenses } of readComponents()) {
    const title = `${[name, version].join(' ').trim()} (`;
    const [, text = ''] = sections.find(([head]) => `\n${head}`.includes(`\n${title}`)) ?? [];
    t.is(licenses?.length, 1, name);
    t.regex(text, /Permission|Redistribution|disclaims copyright/i, `${name} has no licence text`);
  }
});

test('the libraries in C and C++ have a CPE with their version', (t) => {
  const components = readComponents().filter(({ cpe }) => cpe !== undefined);
  t.deepEqual(components.map(({ name }) => name).sort(), [
    'LevelDB',
    'RocksDB',
    'SQLite',
    'Snappy',
    'xxHash',
  ]);
  for (const { name, version, cpe } of components)
    t.deepEqual(cpe!.split(':').slice(4), [name.toLowerCase(), version, ...Array<string>(7).fill('*')]);
});

test('the versions in the bill of materials are those of the code, on every system', (t) => {
  const find = (name: string): Component => readComponents().find((one) => one.name === name)!;
  for (const [name, prefix] of Object.entries({ RocksDB: 'rocksdb_build_git_tag:v', SQLite: '' })) {
    const component = find(name);
    for (const file of filesOf(component))
      t.true(readFileSync(path.join(ROOT, file)).includes(`${prefix}${component.version}\0`), file);
  }
  // No file of Snappy tells its true version, so this ties the version to the source.
  const source = read('node_modules/classic-level/deps/snappy/snappy/snappy.cc');
  t.deepEqual(
    [find('Snappy').version, createHash('sha256').update(source).digest('hex').slice(0, 16)],
    ['1.1.7', '81efb2ff1fee9b44'],
  );
});

test('a package that was bundled into a vendored file has a component of its own', (t) => {
  const components = readComponents();
  const scripts = listBuiltFiles().filter((file) => /^dist\/vendor\/.*\.[cm]?js$/.test(file));
  const bundled = scripts.flatMap((file) =>
    [...read(file).matchAll(/^\/\/ node_modules\/((?:@[^/]+\/)?[^/]+)/gm)].map(([, name]) => ({
      file,
      name,
    })),
  );
  t.deepEqual(
    bundled.filter(
      ({ file, name }) => !components.some((one) => one.name === name && filesOf(one).includes(file)),
    ),
    [],
  );
});

longTest('the notices name esbuild for the helpers that Rolldown has taken from it', (t) => {
  const esbuild = readComponents().find(({ name }) => name === 'esbuild');
  const withHelpers = listBuiltFiles().filter(
    (file) => /\.[cm]?js$/.test(file) && /^var __(defProp|commonJS)/m.test(read(file)),
  );
  t.not(withHelpers.length, 0);
  for (const file of withHelpers) t.true(esbuild !== undefined && filesOf(esbuild).includes(file), file);
  t.regex(read(NOTICES), /^esbuild \(MIT\)\n +Copyright .* Evan Wallace$/m);
});

test('a scheduled workflow audits the development dependencies, which include the copied packages', (t) => {
  t.regex(read('.github/workflows/audit.yml'), /schedule:.*run: npm audit .*--include=dev/s);
});
