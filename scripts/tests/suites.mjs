/**
 * Ava starts a process for each file that it is given, at more than a second of CPU time. So it is
 * given a suite: a module in `dist/suites/` that imports several test files.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';

/**
 * A suite imports this before each file, with the file's name as the query. Ava reports tests in
 * the order of their declaration, so the runner learns which file each of the next tests is from.
 */
const MARKER = `import test from 'ava';
test.todo(new URL(import.meta.url).search.slice(1));
`;

export const toCompiled = (file) => file.replace(/^(?:\.\/)?(test\/.*)\.ts$/, 'dist/$1.js');

/** Returns the path that ava is to run, relative to the root of the repository. */
export function writeSuite(root, name, files) {
  if (files.length === 1) return toCompiled(files[0]);
  const suite = `dist/suites/${name}.js`;
  const toUrl = (file) => pathToFileURL(path.join(root, toCompiled(file))).href;
  const marker = suite.replace(/\.js$/, '.marker.js');
  const imports = [
    toUrl('test/support/one-at-a-time.ts'),
    ...files.flatMap((file) => [`${toUrl(marker)}?${file}`, toUrl(file)]),
  ];
  mkdirSync(path.join(root, path.dirname(suite)), { recursive: true });
  writeFileSync(path.join(root, marker), MARKER);
  writeFileSync(path.join(root, suite), imports.map((url) => `import ${JSON.stringify(url)};\n`).join(''));
  return suite;
}
