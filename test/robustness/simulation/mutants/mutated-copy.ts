/** Copies of the compiled product in which one rule is broken. */

import { linkSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Mutant } from './mutants.js';
import { COMPILED } from '../search/seed-runner.js';

/** The folders of `dist` that the simulator does not import. */
const UNUSED = /^(bundle|compile-cache|suites|types|ui|vendor|scripts|apps\/(?!testing|gateway|cli)[^/]+)$/;

/** Skips declarations, source maps and tests, which are most of the files. */
const isExecutable = (file: string): boolean => !/\.(d\.ts|map|test\.js|tsbuildinfo)$/.test(file);

export interface MutatedCopy {
  readonly root: string;
  remove(): void;
}

/** @throws Error when the mutant's text is not in the product exactly once. */
export function copyWith(mutant: Mutant): MutatedCopy {
  const files = listFiles();
  const matches = findMatches(mutant, readProduct(files));
  const [match] = matches;
  if (match === undefined || matches.length > 1) throw new Error(describeMismatch(mutant, matches));
  // Beside `dist`, so that it is within the package, and finds node_modules.
  const root = mkdtempSync(path.join(path.dirname(COMPILED), 'dist-mutant-'));
  const remove = (): void => rmSync(root, { recursive: true, force: true });
  try {
    for (const file of files) {
      const target = path.join(root, file);
      mkdirSync(path.dirname(target), { recursive: true });
      if (file === match.file)
        writeFileSync(target, match.text.split(mutant.original).join(mutant.replacement));
      // Copying the files would take longer than most searches.
      else linkSync(path.join(COMPILED, file), target);
    }
  } catch (error) {
    remove();
    throw error;
  }
  return { root, remove };
}

/** One line for each mutant that no longer matches the product. */
export function outOfDate(mutants: readonly Mutant[]): string[] {
  const product = readProduct(listFiles());
  return mutants.flatMap((mutant) => {
    const matches = findMatches(mutant, product);
    return matches.length === 1 ? [] : describeMismatch(mutant, matches);
  });
}

/** The files that the simulator may import, relative to `dist`. */
function listFiles(folder = ''): string[] {
  return readdirSync(path.join(COMPILED, folder), { withFileTypes: true }).flatMap((entry) => {
    const name = path.posix.join(folder, entry.name);
    if (entry.isDirectory()) return UNUSED.test(name) ? [] : listFiles(name);
    return isExecutable(name) ? name : [];
  });
}

interface CompiledFile {
  readonly file: string;
  readonly text: string;
}

function readProduct(files: readonly string[]): CompiledFile[] {
  return files
    .filter((file) => !file.startsWith('test/'))
    .map((file) => ({ file, text: readFileSync(path.join(COMPILED, file), 'utf8') }));
}

/** A file is listed once for each time that it has the mutant's text. */
function findMatches({ original }: Mutant, product: readonly CompiledFile[]): CompiledFile[] {
  return product.flatMap((one) => Array<CompiledFile>(one.text.split(original).length - 1).fill(one));
}

function describeMismatch({ name }: Mutant, matches: readonly CompiledFile[]): string {
  const places = matches.map(({ file }) => file).join(', ') || 'no file';
  return `mutant ${name} is out of date: its text must occur once in the product, but is in ${places}`;
}
