/**
 * The test files of a folder share a process, unless the folder is named `isolated`. A process
 * costs more than a second of CPU time, and ava starts one for each file. So it is given a suite
 * for each folder: `dist/suites/test/kv.js` imports `dist/test/kv/*.test.js`.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';

const isIsolated = (file) => path.dirname(file).endsWith('/isolated');

/** The test files that `isWanted` accepts, by the name of their suite. */
function findSuites(root, isWanted) {
  const suites = new Map();
  for (const name of readdirSync(path.join(root, 'test'), { recursive: true }).sort()) {
    const file = `test/${name.replaceAll(path.sep, '/')}`;
    if (!file.endsWith('.test.ts') || !isWanted(file)) continue;
    const suite = isIsolated(file) ? file.replace(/\.test\.ts$/, '') : path.dirname(file);
    suites.set(suite, [...(suites.get(suite) ?? []), file]);
  }
  return suites;
}

/** Returns the paths of the suites, relative to the root of the repository. */
export function writeSuites(root, isWanted) {
  return Array.from(findSuites(root, isWanted), ([name, files]) => {
    // Ava takes no more tests once a hook is declared and a top-level await has passed.
    const hooks = isIsolated(name) ? [] : ['test/one-at-a-time.ts'];
    const imports = [...hooks, ...files].map((file) => {
      const compiled = pathToFileURL(path.join(root, 'dist', file.replace(/\.ts$/, '.js')));
      return `import ${JSON.stringify(compiled)};\n`;
    });
    const suite = `dist/suites/${name}.js`;
    mkdirSync(path.join(root, path.dirname(suite)), { recursive: true });
    // Another ava may be reading it.
    const [target, text] = [path.join(root, suite), imports.join('')];
    if (!existsSync(target) || readFileSync(target, 'utf8') !== text) writeFileSync(target, text);
    return suite;
  });
}
