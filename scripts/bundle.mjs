/**
 * Joins the modules of each program into one file, which saves a third of the CPU time of a node's
 * start. The client is included, so that the package installs without it; dependencies are not.
 */
import { readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { build } from 'rolldown';
import { ROOT } from './prepare.mjs';

const dir = path.join(ROOT, 'dist/bundle');
const PROGRAMS = [
  // The flags have a file of their own, so that they are set before any dependency runs.
  { 'kv-server': './server/kv-server.ts', 'v8-flags': './server/v8-flags.ts' },
  { 'kv-gateway': './gateway/main.ts' },
  { 'kv-manager': './manager/main.ts' },
  { kv: './cli/main.ts' },
  { testing: './testing/index.ts' },
  { node: './embedded/index.ts' },
  { 'node-worker': './embedded/worker.ts' },
];
/** For Jest, which can't load an ES module with `require`. */
const COMMONJS = [{ node: './embedded/index.ts' }];

function optionsFor(input, output = {}) {
  return {
    cwd: ROOT,
    input,
    platform: 'node',
    external: /^(?!quorumkv-client$)[@a-z]/,
    resolve: { extensionAlias: { '.js': ['.ts', '.js'] } },
    output: { dir, comments: false, chunkFileNames: `${Object.keys(input)[0]}-[name].js`, ...output },
  };
}

const results = await build([
  ...PROGRAMS.map((input) => optionsFor(input)),
  ...COMMONJS.map((input) => optionsFor(input, { format: 'cjs', entryFileNames: '[name].cjs' })),
]);

// Only now, since a cluster may be running from this folder.
const written = results.flatMap(({ output }) => output.map(({ fileName }) => fileName));
for (const name of readdirSync(dir))
  if (!written.includes(name)) rmSync(path.join(dir, name), { recursive: true });
