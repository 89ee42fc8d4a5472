import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';

/** A relative path of a module, in an `import` or anywhere else. */
const MODULE_PATH = /'(\.\.?\/[^']+\.js)'/g;
/** The path of a launcher, a bundle or the console, or an import of the package by its name. */
const BUILT_PATH = /('([^/'\n][^'\n]*\/)?|\}\/)(bin|dist|ui)['/]|'quorumkv\/(node|testing)'/;
/** With these modules, a test can run code that no text in it names. */
const RUNS_ANYTHING = /'node:(child_process|cluster|module|worker_threads)'|\bimport\((?!')/;

/**
 * Whether these test files might use more of the build than the compiled modules, the SDK and the
 * native packages. It reads the compiled modules that they import, and says yes in case of doubt.
 */
export function reachesPrograms(root, testFiles) {
  if (!testFiles.every((file) => /^test\/(?!(real|release)\/).*\.test\.ts$/.test(file))) return true;
  const dist = path.join(root, 'dist');
  const files = new Set(testFiles.map((file) => path.join(dist, file.replace(/\.ts$/, '.js'))));
  for (const file of files) {
    if (!existsSync(file)) return true;
    const code = readFileSync(file, 'utf8');
    const isProduct = !/^(test|scripts)\b/.test(path.relative(dist, file));
    if (BUILT_PATH.test(code) || (!isProduct && RUNS_ANYTHING.test(code))) return true;
    for (const [, imported] of code.matchAll(MODULE_PATH)) files.add(path.join(path.dirname(file), imported));
  }
  return false;
}
