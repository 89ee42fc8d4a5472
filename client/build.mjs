/**
 * Compiles the ES modules into `dist/esm`, which is not packed. The package has three copies:
 *
 * - `node` has them joined into a few files. Node.js loads it for `require` too, so that it gets
 *   the same classes as `import`.
 * - `cjs` serves Jest, which can't require ES modules.
 * - `web` serves browsers and edge runtimes: in it, `web/NAME.ts` replaces `NAME.ts`.
 *
 * All three load superjson from `vendor`. Jest couldn't require its package, and a stored format
 * must not depend on the version that an application installs. With `--minimal`, only `node` is
 * built.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { build } from 'rolldown';

const ROOT = import.meta.dirname;
const DIST = path.join(ROOT, 'dist');
const ENTRIES = [
  'index',
  'structured',
  'adapters/keyv',
  'adapters/bullmq',
  'adapters/session',
  'adapters/rate-limit',
  'adapters/socket.io',
];
/** The options with which the compiler neither checks types nor reads those of dependencies. */
const TRANSPILE =
  '--noCheck --noResolve --declaration false --declarationDir null --incremental false --tsBuildInfoFile null';
const COMMONJS =
  '--module commonjs --moduleResolution bundler --verbatimModuleSyntax false --outDir dist/cjs';

const require = createRequire(import.meta.url);
const isMinimal = process.argv.includes('--minimal');

function compile(...options) {
  const tsc = path.join(require.resolve('typescript-7/package.json'), '../bin/tsc');
  const args = [tsc, ...options.flatMap((text) => text.split(' '))];
  const { status } = spawnSync(process.execPath, args, { cwd: ROOT, stdio: 'inherit' });
  if (status !== 0) process.exit(status ?? 1);
}

/** Changes the text of a folder's files in `dist` whose paths have this ending. */
function rewrite(folder, ending, change) {
  for (const name of readdirSync(path.join(DIST, folder), { recursive: true })) {
    const file = path.join(DIST, folder, name);
    if (!file.endsWith(path.normalize(ending))) continue;
    const text = readFileSync(file, 'utf8');
    if (change(text) !== text) writeFileSync(file, change(text));
  }
}

async function bundleSuperjson(format, name) {
  const input = require.resolve('superjson');
  const postBanner = `/*! superjson\n${readFileSync(path.join(input, '../../LICENSE'), 'utf8')}*/`;
  const output = { file: path.join(DIST, 'vendor', name), format, postBanner, exports: 'named' };
  await build({ cwd: path.join(ROOT, '..'), input, output });
}

async function buildOtherCopies() {
  compile(TRANSPILE, COMMONJS);
  // TypeScript before 5.8 lets CommonJS programs use only declarations that are CommonJS.
  for (const folder of ['types', 'cjs'])
    writeFileSync(path.join(DIST, folder, 'package.json'), '{ "type": "commonjs" }\n');
  // `quorumkv` and `quorumkv-client` each ship these declarations. TypeScript compares classes with
  // `#private` by their file, so it would refuse a simulated client as the other package's client.
  rewrite('types', '.d.ts', (text) => text.replaceAll(/^ *#private;\r?\n/gm, ''));
  // CommonJS has no `import.meta`.
  rewrite('cjs', 'transport/send.js', (text) =>
    text.replace(/\S+createRequire\(import\.meta\.url\)/, 'require'),
  );
  // Under Jest, jsdom hides these two globals.
  rewrite('cjs', '.js', (text) =>
    text.replaceAll(/new (TextDecoder|TextEncoder)\(/g, "new (require('node:util').$1)("),
  );
  cpSync(path.join(DIST, 'esm'), path.join(DIST, 'web'), { recursive: true });
  for (const name of readdirSync(path.join(DIST, 'web/client/web'))) {
    const replaced = path.join(DIST, 'web/client', name);
    if (existsSync(replaced)) writeFileSync(replaced, `export * from './web/${name}';\n`);
  }
  await bundleSuperjson('cjs', 'superjson.cjs');
  for (const [copy, name] of Object.entries({ web: 'superjson.mjs', cjs: 'superjson.cjs' }))
    rewrite(copy, 'structured/format.js', (text) =>
      text.replace(/(["'])superjson\1/, `'../../../vendor/${name}'`),
    );
}

if (isMinimal) {
  // The compiler's record of an earlier full build won't match the files that it writes now.
  rmSync(path.join(DIST, 'types/.tsbuildinfo'), { force: true });
  compile(TRANSPILE);
} else {
  compile();
  await buildOtherCopies();
}
await bundleSuperjson('esm', 'superjson.mjs');
// Node.js takes longer to find and link a hundred modules than to run them, so joining them halves
// the CPU time of an import. The entries share their chunks, and so their classes.
await build({
  cwd: path.join(DIST, 'esm'),
  input: ENTRIES.map((entry) => `./client/${entry}.js`),
  platform: 'node',
  external: (id) => !id.startsWith('.') && !path.isAbsolute(id),
  plugins: [{ name: 'name-require', renderChunk: nameRequire }],
  output: {
    dir: path.join(DIST, 'node'),
    cleanDir: true,
    chunkFileNames: 'shared-[name].js',
    paths: { superjson: '../vendor/superjson.mjs' },
    minify: false,
    minifyInternalExports: false,
    // The annotations let the bundler of an application drop what it does not use.
    comments: { annotation: true, jsdoc: false, legal: false },
  },
});
// `npm test -- --coverage` can map only the single modules to their source.
const hasCoverage = process.env.NODE_V8_COVERAGE !== undefined;
if (hasCoverage) cpSync(path.join(DIST, 'esm'), path.join(DIST, 'node'), { recursive: true });
for (const entry of ENTRIES) {
  const name = path.basename(entry);
  const target = hasCoverage ? `client/${entry}` : name;
  writeFileSync(path.join(DIST, `${name}.mjs`), `export * from './node/${target}.js';\n`);
  if (isMinimal) continue;
  writeFileSync(path.join(DIST, `${name}.web.mjs`), `export * from './web/client/${entry}.js';\n`);
  writeFileSync(path.join(DIST, `${name}.cjs`), `module.exports = require('./cjs/client/${entry}.js');\n`);
  writeFileSync(path.join(DIST, `${name}.d.mts`), `export * from './types/client/${entry}.js';\n`);
}

/**
 * Restores the variable `load` of `transport/send.ts`, which Rolldown inlines. The bundlers of
 * applications recognize `createRequire` by its syntax, so they get the form of the source.
 */
function nameRequire(code) {
  const inlined = /^(\t+)return createGotSender\((\S+createRequire\(import\.meta\.url\))/m;
  return code.replace(inlined, '$1const load = $2;\n$1return createGotSender(load');
}
