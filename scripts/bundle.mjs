/**
 * Bundles each program into one file with its dependencies, which starts in half the time of four
 * hundred modules, and installs without a registry. Rarely used parts are separate files.
 */
import { existsSync } from 'node:fs';
import path from 'node:path';
import { bundle } from '../client/bundle.mjs';
import { replaceFiles, ROOT } from './prepare.mjs';

const BUNDLES = {
  'kv-server': 'server/kv-server.ts',
  'kv-gateway': 'gateway/main.ts',
  'kv-manager': 'manager/main.ts',
  kv: 'cli/main.ts',
  testing: 'testing/index.ts',
};
/** Installed beside the package, with their binaries. */
const EXTERNAL = ['@photostructure/sqlite', 'rocksdb'];
/** Files that dependencies load from their own folder, here the bundle's, and their licenses. */
const BINARIES = {
  prebuilds: 'classic-level/prebuilds',
  'prebuilds/LICENSE.leveldb': 'classic-level/deps/leveldb/leveldb-1.20/LICENSE',
  'prebuilds/LICENSE.snappy': 'classic-level/deps/snappy/snappy/COPYING',
};
const OUTPUT = path.join(ROOT, 'dist/bundle');
/** The binary of koffi, which loads it from `build/koffi`. Only needed on Linux. */
const KOFFI = path.join(ROOT, `node_modules/@koromix/koffi-linux-${process.arch}/linux_${process.arch}`);

/**
 * Reduces what Node.js parses and runs at each start by a sixth: V8 parses ASCII text faster, and
 * most of the media types that Koa bundles are vendor-specific.
 */
const fasterStart = {
  name: 'faster-start',
  generateBundle(_, files) {
    for (const file of Object.values(files))
      if (file.type === 'chunk') file.code = file.code.replace(/[\u0080-\uffff]/g, escapeUnicode);
  },
  transform: {
    filter: { id: /mime-db[\\/]db\.json$/ },
    handler: (code) => JSON.stringify(withoutVendors(JSON.parse(code))),
  },
};

const escapeUnicode = (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`;

function withoutVendors(types) {
  return Object.fromEntries(Object.entries(types).filter(([type]) => !/\/(vnd\.|x-|prs\.)/.test(type)));
}

const optionsOf = (name, source) => ({
  input: { [name]: path.join(ROOT, source) },
  external: EXTERNAL,
  transform: { define: { __dirname: 'import.meta.dirname' } },
  plugins: [fasterStart],
  resolve: { alias: { 'quorumkv-client': path.join(ROOT, 'client/index.ts') } },
  output: { format: 'esm', comments: false, chunkFileNames: `${name}-[name].js` },
});

await bundle(
  OUTPUT,
  Object.entries(BUNDLES).map(([name, source]) => optionsOf(name, source)),
);
for (const [name, source] of Object.entries(BINARIES))
  replaceFiles(path.join(ROOT, 'node_modules', source), path.join(OUTPUT, name));
if (existsSync(KOFFI)) replaceFiles(KOFFI, path.join(ROOT, 'build/koffi', path.basename(KOFFI)));
