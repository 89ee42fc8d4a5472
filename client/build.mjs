/**
 * Compiles the ES modules with tsc, and writes the entry points. `require` loads the same modules
 * as `import`, so both get the same classes.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';

const ROOT = import.meta.dirname;
const DIST = path.join(ROOT, 'dist');
const ENTRIES = ['index', 'keyv'];

// TypeScript before 5.8 lets CommonJS programs use only declarations that are CommonJS. Written
// first: its modification time is the start of the build (`scripts/prepare.mjs`).
mkdirSync(path.join(DIST, 'types'), { recursive: true });
writeFileSync(path.join(DIST, 'types/package.json'), '{ "type": "commonjs" }\n');

const compiler = createRequire(import.meta.url).resolve('typescript-7/package.json');
const tsc = path.join(path.dirname(compiler), 'bin/tsc');
try {
  execFileSync(process.execPath, [tsc, '-p', ROOT], { stdio: 'inherit' });
} catch (error) {
  process.exit(error.status ?? 1);
}
for (const name of ENTRIES) {
  writeFileSync(path.join(DIST, `${name}.mjs`), `export * from './esm/client/${name}.js';\n`);
  writeFileSync(path.join(DIST, `${name}.cjs`), `module.exports = require('./esm/client/${name}.js');\n`);
  writeFileSync(path.join(DIST, `${name}.d.mts`), `export * from './types/client/${name}.js';\n`);
}
