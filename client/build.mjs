/**
 * Compiles the ES modules into `dist/esm`, which is not packed. The package has three copies:
 *
 * - `node` has them joined into a few files. Node.js loads it for `require` too, so that it gets
 *   the same classes as `import`.
 * - `cjs` serves Jest, which can't require ES modules.
 * - `web` serves browsers and edge runtimes: in it, `web/NAME.ts` replaces `NAME.ts`.
 *
 * All three load superjson from `vendor`. Jest couldn't require its package, and a stored format
 * must not depend on the version that an application installs.
 */
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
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
const COMMONJS = [
  '--module commonjs --moduleResolution bundler --verbatimModuleSyntax false --noCheck',
  '--outDir dist/cjs --declaration false --declarationDir null --tsBuildInfoFile null',
].flatMap((options) => options.split(' '));

// TypeScript before 5.8 lets CommonJS programs use only declarations that are CommonJS.
for (const folder of ['types', 'cjs']) {
  mkdirSync(path.join(DIST, folder), { recursive: true });
  writeFileSync(path.join(DIST, folder, 'package.json'), '{ "type": "commonjs" }\n');
}

const compiler = createRequire(import.meta.url).resolve('typescript-7/package.json');
const tsc = path.join(path.dirname(compiler), 'bin/tsc');
try {
  for (const options of [[], COMMONJS])
    execFileSync(process.execPath, [tsc, ...options], { cwd: ROOT, stdio: 'inherit' });
} catch (error) {
  process.exit(error.status ?? 1);
}
// `quorumkv` and `quorumkv-client` each ship these declarations. TypeScript compares classes with
// `#private` by their file, so it would refuse a simulated client as the other package's client.
for (const name of readdirSync(path.join(DIST, 'types'), { recursive: true })) {
  const file = path.join(DIST, 'types', name);
  const text = name.endsWith('.d.ts') ? readFileSync(file, 'utf8') : '';
  if (text.includes('#private;')) writeFileSync(file, text.replaceAll(/^ *#private;\r?\n/gm, ''));
}
// CommonJS has no `import.meta`.
const sender = path.join(DIST, 'cjs/client/transport/send.js');
writeFileSync(
  sender,
  readFileSync(sender, 'utf8').replace(/\S+createRequire\(import\.meta\.url\)/, 'require'),
);
// Under Jest, jsdom hides these two globals.
for (const name of readdirSync(path.join(DIST, 'cjs'), { recursive: true })) {
  const file = path.join(DIST, 'cjs', name);
  const text = name.endsWith('.js') ? readFileSync(file, 'utf8') : '';
  const changed = text.replaceAll(/new (TextDecoder|TextEncoder)\(/g, "new (require('node:util').$1)(");
  if (changed !== text) writeFileSync(file, changed);
}
cpSync(path.join(DIST, 'esm'), path.join(DIST, 'web'), { recursive: true });
for (const name of readdirSync(path.join(DIST, 'web/client/web'))) {
  const replaced = path.join(DIST, 'web/client', name);
  if (existsSync(replaced)) writeFileSync(replaced, `export * from './web/${name}';\n`);
}
const superjson = createRequire(import.meta.url).resolve('superjson');
const licence = readFileSync(path.join(superjson, '../../LICENSE'), 'utf8');
for (const [copy, format, name] of [
  ['web', 'esm', 'superjson.mjs'],
  ['cjs', 'cjs', 'superjson.cjs'],
]) {
  const output = { file: path.join(DIST, 'vendor', name), format, postBanner: `/*! superjson\n${licence}*/` };
  await build({ cwd: path.join(ROOT, '..'), input: superjson, output: { ...output, exports: 'named' } });
  const user = path.join(DIST, copy, 'client/structured/format.js');
  writeFileSync(user, readFileSync(user, 'utf8').replace(/(["'])superjson\1/, `'../../../vendor/${name}'`));
}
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
  writeFileSync(path.join(DIST, `${name}.web.mjs`), `export * from './web/client/${entry}.js';\n`);
  writeFileSync(path.join(DIST, `${name}.mjs`), `export * from './node/${target}.js';\n`);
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
