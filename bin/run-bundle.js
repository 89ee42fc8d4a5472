import './node-version.js';
import { existsSync } from 'node:fs';

/** Loads a bundled program. Without a build, it prints one line instead of a stack trace. */
export async function runBundle(name) {
  const file = new URL(`../dist/bundle/${name}.js`, import.meta.url);
  if (!existsSync(file)) {
    process.stderr.write(`${name}: this clone is not built: run npm install && npm run build\n`);
    process.exit(1);
  }
  return import(file.href);
}
