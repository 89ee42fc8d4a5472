/**
 * For `npm test`: the quick test files of a folder share a process. `npx ava` runs every file in a
 * process of its own.
 */
import { readdirSync, readFileSync, rmSync } from 'node:fs';
import path from 'node:path';
import base from './ava.config.js';
import { GROUPS, writeGroup } from './scripts/checks/test-groups.mjs';

/** The sources are listed, since `dist/` may contain tests that were deleted. */
const TESTS = path.join(import.meta.dirname, 'test');

const FOLDERS =
  /^(api|bench|cli|client|configs|console|gateway|kv|linearizability|manager|membership|persistence|raft|scripts|server|simulation|snapshot|testing)\/.*\.test\.ts$/;
/** These are slow, or measure their own process. */
const ALONE =
  /\/(commands|consensus|console|first-seeds|harness|heap|main|more-commands|more-seeds|separate-clusters|turns)\.test\.ts$/;
/** Folders with fewer files share a process with the next one. */
const FILES_MIN = 25;
/** These start nodes, whose processes the next test reuses (`test/integration/node-host.ts`). */
const WITH_NODES = /^(fuzz|integration|soak|sweep)\/.*\.test\.ts$/;
const GROUPS_WITH_NODES = 3;

/** Such files can't be grouped: ava needs all tests of a process declared in one tick. */
const hasTopLevelAwait = (file) =>
  /^(const .* = \(?)?await /m.test(readFileSync(path.join(TESTS, file), 'utf8'));

const folders = {};
const withNodes = [];
for (const found of readdirSync(TESTS, { recursive: true }).sort()) {
  const file = found.replaceAll('\\', '/');
  const compiled = file.replace(/ts$/, 'js');
  if (WITH_NODES.test(file)) withNodes.push(compiled);
  if (!FOLDERS.test(file) || ALONE.test(file) || hasTopLevelAwait(file)) continue;
  // `server/http/x.test.ts` belongs to `server-http`, `kv/x.test.ts` to `kv`.
  const name = file.split('/').slice(0, -1).slice(0, 2).join('-');
  (folders[name] ??= []).push(compiled);
}

rmSync(GROUPS, { recursive: true, force: true });
let names = [];
let files = [];
for (const [name, folderFiles] of Object.entries(folders)) {
  names.push(name);
  files.push(...folderFiles);
  if (files.length < FILES_MIN && name !== Object.keys(folders).at(-1)) continue;
  writeGroup(names.join('+'), files);
  [names, files] = [[], []];
}
for (let group = 0; group < GROUPS_WITH_NODES; group += 1)
  writeGroup(
    `integration-${group + 1}`,
    withNodes.filter((_, at) => at % GROUPS_WITH_NODES === group),
  );

const grouped = [...Object.values(folders).flat(), ...withNodes];
export default {
  ...base,
  // One more than for single files, since a group also waits for its only running test.
  concurrency: 4,
  files: ['dist/test-groups/*.test.js', ...base.files, ...grouped.map((file) => `!dist/test/${file}`)],
};
