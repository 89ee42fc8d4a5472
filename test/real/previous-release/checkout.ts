/**
 * The tests of the SDK and the manual of an earlier release, from the git history. The tests keep
 * their own helpers. All else that they import is of this build: the SDK, the nodes, the simulator.
 */

import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { transformSync } from 'esbuild';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import type { Scope } from '../../support/shared-fixture.js';
import { toCurrentPath } from '../../support/moved-folders.js';
import { run } from '../programs.js';
import { RELEASES } from '../releases.js';
import { NO_PROGRAMS, REWORDED } from './differences.js';

const BUILD = path.join(ROOT, 'dist');
const TEST_FOLDERS = ['test/client', 'test/testing', 'test/apps/testing'];
/** The SDK serves no node before the latest release, so the fake ones are always of that one. */
const FAKE_NODES = ['test/client/scripted-server.ts', 'test/client/proxied-node.ts'];
const LATEST_COMMIT = Object.values(RELEASES).at(-1)!;
/** The paths of pages, and of the sources with examples, in the tests that read the manual. */
const MANUAL_PATH = /(?<=["`])(?=docs\/|client\/(?:README|RULES)|client")/g;

/** The simulator's tests moved in 0.14.0. */
export function listTestFolders(commit: string): string[] {
  const commits: readonly string[] = Object.values(RELEASES);
  const hasMoved = commits.indexOf(commit) >= commits.indexOf(RELEASES['0.14.0']);
  return ['test/client', hasMoved ? 'test/apps/testing' : 'test/testing'];
}

/** Resolves with a folder within this package, so that the name `quorumkv` means this build. */
export async function checkOut(scope: Scope, commit: string): Promise<string> {
  const folder = mkdtempSync(path.join(BUILD, 'release-'));
  scope.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const archive = path.join(folder, 'files.tar');
  await run(ROOT, [
    'git',
    'archive',
    '--output',
    archive,
    commit,
    'README.md',
    'docs',
    'client',
    ...listTestFolders(commit),
  ]);
  await run(folder, ['tar', '-xf', archive]);
  for (const file of FAKE_NODES)
    writeFileSync(path.join(folder, file), await run(ROOT, ['git', 'show', `${LATEST_COMMIT}:${file}`]));
  return folder;
}

/**
 * Returns a configuration by which ava runs the files of a folder in one process, one test at a
 * time, except the tests with these titles.
 */
export function writeSuite(folder: string, tests: string, skipped: readonly string[]): string {
  const files = readdirSync(path.join(folder, tests))
    .filter((name) => name.endsWith('.test.ts') && !(`${tests}/${name}` in NO_PROGRAMS))
    .map((name) => compile(folder, `${tests}/${name.replace(/\.ts$/, '.js')}`));
  const stem = path.join(folder, path.basename(tests));
  const imports = ['../test/support/one-at-a-time.js', ...files].map(
    (file) => `import ${JSON.stringify(file)};`,
  );
  writeFileSync(`${stem}.suite.js`, imports.join('\n'));
  const options = {
    files: [path.relative(ROOT, `${stem}.suite.js`)],
    match: skipped.map((title) => `!${title}`),
  };
  const lines = [
    "import base from '../../ava.config.js';",
    `export default { ...base, ...${JSON.stringify(options)} };`,
  ];
  writeFileSync(`${stem}.config.js`, lines.join('\n'));
  return `${stem}.config.js`;
}

/** Compiles a test file with the helpers that it imports, and returns the URL of the result. */
function compile(folder: string, file: string, started = new Set<string>()): string {
  const target = path.join(folder, file);
  if (!started.has(file) && !existsSync(target)) {
    started.add(file);
    let source = readFileSync(target.replace(/\.js$/, '.ts'), 'utf8');
    for (const [released, current] of REWORDED) source = source.replaceAll(released, () => current);
    let { code } = transformSync(source, { loader: 'ts', format: 'esm', target: 'node20' });
    if (code.includes('blocksOf')) code = code.replaceAll(MANUAL_PATH, `${path.relative(ROOT, folder)}/`);
    const linked = code.replaceAll(/(?<= from ")\.\.?\/[^"]+(?=";$)/gm, (relative) => {
      const imported = path.posix.join(path.dirname(file), relative);
      const isHelper = TEST_FOLDERS.some((own) => imported.startsWith(`${own}/`));
      return isHelper ? compile(folder, imported, started) : pathToFileURL(findBuilt(imported)).href;
    });
    writeFileSync(target, linked);
  }
  return pathToFileURL(target).href;
}

/** A file may have moved within its top folder. */
function findBuilt(released: string): string {
  const file = toCurrentPath(released);
  if (existsSync(path.join(BUILD, file))) return path.join(BUILD, file);
  const top = path.join(BUILD, file.split('/')[0]!);
  const found = readdirSync(top, { recursive: true, encoding: 'utf8' }).filter(
    (name) => path.basename(name) === path.basename(file),
  );
  if (found.length !== 1) throw new Error(`a test of the release imports ${file}, which this build lacks`);
  return path.join(top, found[0]!);
}
