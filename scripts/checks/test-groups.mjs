/** Test files that share a process, since each process costs more than a second of CPU time. */
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../prepare.mjs';

export const GROUPS = path.join(ROOT, 'dist/test-groups');

/** @param files below `dist/test` */
export function writeGroup(name, files) {
  const folder = path.dirname(path.join(GROUPS, name));
  mkdirSync(folder, { recursive: true });
  const tests = path.relative(folder, path.join(ROOT, 'dist/test')).replaceAll('\\', '/');
  const imports = ['one-at-a-time.js', ...files].map((file) => `import '${tests}/${file}';\n`);
  writeFileSync(path.join(GROUPS, `${name}.js`), imports.join(''));
  // This helper has a top-level await, so it loads first: ava needs all tests declared in one tick.
  writeFileSync(
    path.join(GROUPS, `${name}.test.js`),
    `await import('${tests}/persistence/engines.js');\nawait import('./${path.basename(name)}.js');\n`,
  );
}
