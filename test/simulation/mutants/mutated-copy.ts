/** Copies of the compiled product in which one rule is broken. */

import { linkSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Mutant } from './mutants.js';
import { COMPILED } from '../search/seed-runner.js';

/** The modules that the simulator imports. */
const FOLDERS = [
  'api',
  'backup',
  'client',
  'configs',
  'kv',
  'membership',
  'persistence',
  'store',
  'raft',
  'server',
  'snapshot',
  'test',
  'apps/testing',
];

/** Skips declarations, source maps and tests, which are most of the files. */
const isExecutable = (file: string): boolean => !/\.(d\.ts|map|test\.js)$/.test(file);

export interface MutatedCopy {
  readonly root: string;
  remove(): void;
}

/** @throws Error when the mutant's text is not in its file exactly once. */
export function copyWith(mutant: Mutant): MutatedCopy {
  // Beside `dist`, so that it is within the package, and finds node_modules.
  const root = mkdtempSync(path.join(path.dirname(COMPILED), 'dist-mutant-'));
  const remove = (): void => rmSync(root, { recursive: true, force: true });
  try {
    for (const folder of FOLDERS) linkFolder(folder, root);
    const parts = partsOf(root, mutant);
    const fault = faultOf(mutant, parts);
    if (fault !== undefined) throw new Error(fault);
    // A write through the link would change the original.
    rmSync(path.join(root, mutant.file));
    writeFileSync(path.join(root, mutant.file), parts.join(mutant.replacement));
  } catch (error) {
    remove();
    throw error;
  }
  return { root, remove };
}

/** Copying the files would take longer than most searches. */
function linkFolder(folder: string, root: string): void {
  mkdirSync(path.join(root, folder), { recursive: true });
  for (const entry of readdirSync(path.join(COMPILED, folder), { withFileTypes: true })) {
    const name = path.join(folder, entry.name);
    if (entry.isDirectory()) linkFolder(name, root);
    else if (isExecutable(name)) linkSync(path.join(COMPILED, name), path.join(root, name));
  }
}

/** One line for each mutant that no longer matches the product. */
export function outOfDate(mutants: readonly Mutant[]): string[] {
  return mutants.flatMap((mutant) => faultOf(mutant, partsOf(COMPILED, mutant)) ?? []);
}

/** Splits the file at the mutant's text: two parts if it occurs once. */
function partsOf(root: string, { file, original }: Mutant): string[] {
  return readFileSync(path.join(root, file), 'utf8').split(original);
}

function faultOf({ name, file }: Mutant, parts: readonly string[]): string | undefined {
  if (parts.length === 2) return undefined;
  return `mutant ${name} is out of date: its text occurs ${parts.length - 1} times in ${file}, not once`;
}
