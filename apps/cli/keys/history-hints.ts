/**
 * Looks into the history for the command that a user needs next. A hint is only advice, so a failed
 * look-up never changes the outcome of the command that asks for it.
 */

import type { HistoryPage } from 'quorumkv-client';
import { quote } from 'shlex';
import type { KeptChangesResponse } from '../../../api/types/history.js';
import { messageOf } from '../../../configs/problem.js';
import type { Context } from '../context.js';
import { getFromAny } from '../http.js';
import { warn } from '../output.js';
import type { Value } from '../value.js';

/** The most versions of a key that are read for a hint. */
const VERSIONS_MAX = 1000;

export const BACKUP_HINT = 'a backup may have them: see --only-key in "kv help restore"';

type Page = HistoryPage<Value>;
type Version = Page['versions'][number];

/** With neither field, the search has failed or reached its limit. */
interface Search {
  readonly found?: Version;
  readonly older?: Page['older'];
}

/** Searches from the newest version. Like `revert`, it sees only a revision's last change. */
async function findVersion(
  { client, signal }: Context,
  key: string,
  isWanted: (version: Version) => boolean,
): Promise<Search> {
  const options = { limit: VERSIONS_MAX, consistency: 'linearizable', signal } as const;
  let revision: string | undefined;
  try {
    for await (const { versions, older } of client.historyPages(key, options)) {
      for (const version of versions) {
        if (version.revision !== revision && isWanted(version)) return { found: version };
        ({ revision } = version);
      }
      if (older !== undefined) return { older };
    }
  } catch (error) {
    warn(`could not search the history of ${key}: ${messageOf(error)}`);
  }
  return {};
}

function formatCommand(name: string, key: string, ...options: string[]): string {
  const words = key.startsWith('-') ? [...options, '--', key] : [key, ...options];
  return ['kv', name, ...words.map(quote)].join(' ');
}

function warnOfEarlierValue(key: string, { found, older }: Search): void {
  if (found?.type === 'put')
    warn('to restore the last different value, run: ' + formatCommand('revert', key, '--to', found.revision));
  else if (found !== undefined) warn('its earlier values were erased');
  else if (older === undefined) warn(`to look for an earlier value, run: ${formatCommand('history', key)}`);
  else if (older === 'none') warn('the key has never had another value');
  else {
    const condition = older === 'unknown' ? 'if the key existed before, its ' : '';
    warn(`${condition}earlier values may be gone from the history; ${BACKUP_HINT}`);
  }
}

/** Names the last value before `revision` that differs from what the key had at that revision. */
export async function hintAtOtherValue(context: Context, key: string, revision?: string): Promise<void> {
  let start: Version | undefined;
  const search = await findVersion(context, key, (version) => {
    if (revision !== undefined && Number(version.revision) > Number(revision)) return false;
    start ??= version;
    if (version.type !== 'put' || start.type !== 'put') return version.type !== 'delete';
    return !Buffer.from(version.value).equals(Buffer.from(start.value));
  });
  warnOfEarlierValue(key, search);
}

/** Follows a revert that has undone a creation. It is silent if the key was certainly new. */
export async function warnOfUndoneCreation(context: Context, key: string): Promise<void> {
  // The newest write is the one that was undone.
  let writes = 0;
  const search = await findVersion(context, key, ({ type }) => type !== 'delete' && (writes += 1) > 1);
  if (search.older === 'none') return;
  warn(`${key} is now deleted, because its last change created it; revert again to bring it back`);
  warnOfEarlierValue(key, search);
}

/** Undefined unless the history of the key has its value of that revision. */
export async function describeKeptVersion(
  context: Context,
  key: string,
  revision: string,
): Promise<string | undefined> {
  const { found } = await findVersion(
    context,
    key,
    (version) => Number(version.revision) <= Number(revision),
  );
  if (found?.type !== 'put') return undefined;
  return `that value is still listed as revision ${found.revision} in: ${formatCommand('history', key)}`;
}

/** Undefined unless `name` has no versions, and seems to be a folder. */
export async function describeFolder(context: Context, name: string): Promise<string | undefined> {
  const prefix = /[/:]$/.test(name) ? name : `${name}/`;
  if (prefix !== name && !(await hasKeptChanges(context, prefix))) return undefined;
  if ((await findVersion(context, name, () => true)).older === undefined) return undefined;
  const [list, undo] = ['history', 'revert'].map((command) => formatCommand(`${command} --prefix`, prefix));
  return (
    `${name} is not a key with any versions; if you meant the folder, "${list}" lists its kept ` +
    `changes, and "${undo}" undoes the latest`
  );
}

/** Reads only one page: for a mistyped key, the SDK would scan all kept changes of the rule. */
function hasKeptChanges(context: Context, prefix: string): Promise<boolean> {
  const query = new URLSearchParams({ prefix, limit: '1' });
  return getFromAny(context, `/history/changes?${query.toString()}`)
    .then((body) => (body as KeptChangesResponse).changes.length > 0)
    .catch(() => false);
}
