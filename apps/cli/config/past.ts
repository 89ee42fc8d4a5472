/** What a prefix was at a revision: from the history of a node, or else from the kept changes. */

import { CompactedError, type HistoryPage, type KeptChange } from 'quorumkv-client';
import { INTERNALS, type Internals } from '../../../client/internals.js';
import type { Value } from '../value.js';
import { readPrefix, type Caller, type Keys, type Listing } from './listing.js';
import { PlanError, refuseKeys } from './plan.js';

const consistency = 'linearizable';

/** Bounds the time of a revert, which reads the versions of each key with a separate request. */
const TRACED_KEYS_MAX = 10_000;

const OTHER_WAYS =
  'you can still apply the earlier file, revert single keys (kv revert KEY), or use a backup (kv restore --prefix)';

type Version = HistoryPage<Value>['versions'][number];

/** The versions of a key, back to a revision. */
interface Trace {
  readonly key: string;
  /** The versions after that revision, the newest first. */
  readonly later: readonly Version[];
  /** The version at that revision. Without one, the key was created later, unless `isGone`. */
  readonly found?: Version;
  readonly isGone?: boolean;
}

/** The keys that existed at that revision. Throws a `PlanError` if any key is in doubt. */
export async function readPast(caller: Caller, present: Listing, at: number): Promise<Keys> {
  if (at === 0) return new Map();
  const keys = new Map(present.keys);
  const traces = (await traceByHistory(caller, present, at)) ?? (await traceByRule(caller, present, at));
  for (const { key, found } of traces) {
    if (found === undefined || found.type === 'delete') keys.delete(key);
    else keys.set(key, found);
  }
  return keys;
}

/**
 * The keys that have changed since a revision; undefined if that is compacted. A past listing alone
 * would not do, since it has erased values and lacks expiries.
 */
async function traceByHistory(caller: Caller, present: Listing, at: number): Promise<Trace[] | undefined> {
  const past = await readPrefix(caller, present.prefix, String(at)).catch((error: unknown) => {
    if (!(error instanceof CompactedError)) throw error;
  });
  if (past === undefined) return undefined;
  const replaced = [...past.keys].filter(
    ([key, state]) => state?.revision !== present.keys.get(key)?.revision,
  );
  const traces = await traceKeys(caller, new Set(replaced.map(([key]) => key)), at);
  if (traces.some(({ found }) => found === undefined)) return undefined;
  const created = [...present.keys.keys()].filter((key) => !past.keys.has(key));
  return [...traces, ...created.map((key) => ({ key, later: [] }))];
}

/** The keys that have changed since a revision, by the kept changes. */
async function traceByRule(caller: Caller, present: Listing, at: number): Promise<Trace[]> {
  const { prefix } = present;
  await requireExtent(caller, prefix, at);
  const changed = [
    ...[...present.keys].flatMap(([key, state]) => (Number(state?.revision) > at ? { key } : [])),
    ...(await listChanges(caller, prefix, at)),
    // Writes during the first listing may have evicted a key's unread changes, so list those too.
    ...(await listChanges(caller, prefix, Number(present.revision))),
  ];
  const traces = await traceKeys(caller, new Set(changed.map(({ key }) => key)), at);
  // The rule may have dropped changes meanwhile.
  const { changesSince } = await requireExtent(caller, prefix, at);
  refuseKeys(
    traces.filter(({ isGone }) => isGone === true).map(({ key }) => key),
    `the kv keep rule no longer has these keys' values at revision ${at}, because they changed ` +
      'too often or were too large',
    OTHER_WAYS,
  );
  refuseKeys(
    at < changesSince ? listDoubtfulCreations(traces) : [],
    `it is unknown whether these keys existed at revision ${at}, because a kv keep rule may have ` +
      'dropped later changes, as happens for busy keys',
    OTHER_WAYS,
  );
  return traces;
}

/**
 * The keys that seem to be newly created, but may have existed before: the `kv keep` rule may have
 * evicted their older versions. If the creation is a key's only version, that requires a limit of
 * one change per key. The limit was higher if another put of the same revision left an older change
 * of its key in place.
 */
function listDoubtfulCreations(traces: readonly Trace[]): string[] {
  const revisionsWithRoom = new Set(
    traces
      .flatMap(({ later, found }) => (isKept(found) ? later : []))
      .filter((version) => version.type === 'put' && isKept(version))
      .map(({ revision }) => revision),
  );
  const isFirstLife = ([only, other]: readonly Version[]): boolean =>
    only !== undefined && other === undefined && revisionsWithRoom.has(only.revision);
  return traces
    .filter(({ found, later }) => found === undefined && !isFirstLife(later))
    .map(({ key }) => key);
}

/** Only a kept change has an author. */
function isKept(version: Version | undefined): boolean {
  return version?.address !== undefined;
}

async function traceKeys(caller: Caller, keys: ReadonlySet<string>, at: number): Promise<Trace[]> {
  if (keys.size > TRACED_KEYS_MAX)
    throw new PlanError(`more than ${TRACED_KEYS_MAX} keys changed after revision ${at}`, OTHER_WAYS);
  const traces: Trace[] = [];
  for (const key of keys) traces.push(await traceKey(caller, key, at));
  return traces;
}

export async function hasChangedSince(caller: Caller, key: string, at: number): Promise<boolean> {
  return (await traceKey(caller, key, at)).later.length > 0;
}

async function traceKey({ client, signal }: Caller, key: string, at: number): Promise<Trace> {
  const later: Version[] = [];
  for await (const { versions, older } of client.historyPages(key, { consistency, signal })) {
    for (const version of versions) {
      if (Number(version.revision) <= at) return { key, later, found: version };
      later.push(version);
    }
    if (older === 'gone') return { key, later, isGone: true };
  }
  return { key, later };
}

/**
 * The kept changes after a revision. A large delete is recorded late and out of order, so the
 * listing stops only at an older put.
 */
async function listChanges({ client, signal }: Caller, prefix: string, after: number): Promise<KeptChange[]> {
  const changes: KeptChange[] = [];
  for await (const change of client.keptChanges(prefix, { consistency, signal })) {
    if (Number(change.revision) > after) changes.push(change);
    else if (change.type === 'put') break;
  }
  return changes;
}

/** The latest revision that changed the prefix. Needs a `kv keep` rule, which records deletions. */
export async function findLatestRevision(caller: Caller, prefix: string): Promise<number> {
  const [problem, remedy] = [
    'the latest change is unknown',
    'pass --revision with the revision that kv apply printed',
  ];
  await readExtent(caller, prefix, problem, remedy);
  let latest = 0;
  for await (const { type, revision } of caller.client.keptChanges(prefix, {
    consistency,
    signal: caller.signal,
  })) {
    latest = Math.max(latest, Number(revision));
    if (type === 'put') break;
  }
  if (latest === 0) throw new PlanError(`${problem}: the kv keep rule has no changes for ${prefix}`, remedy);
  return latest;
}

/** Throws unless every key that has changed after that revision has a kept change. */
async function requireExtent(caller: Caller, prefix: string, at: number) {
  const problem = `the history no longer has revision ${at}`;
  const extent = await readExtent(caller, prefix, problem, OTHER_WAYS);
  if (at >= extent.keysSince) return extent;
  throw new PlanError(
    `${problem}, and the kv keep rule is too new or too full ` +
      `to go back beyond revision ${extent.keysSince}`,
    OTHER_WAYS,
  );
}

/** Asks how far back the kept changes are complete. `problem` and `remedy` frame a refusal. */
async function readExtent({ client, signal }: Caller, prefix: string, problem: string, remedy: string) {
  const refuse = (cause: string): PlanError => new PlanError(`${problem}, and ${cause}`, remedy);
  // The SDK has no method for the extent, but its retries carry the request through a failover.
  const { namespace } = Reflect.get(client, INTERNALS) as Internals;
  const query = { prefix, extent: 'true', limit: '1', consistency };
  const { keptBy, keysSince, changesSince } = await namespace.request(
    'keptChanges',
    { query },
    (body) => body,
    { signal },
  );
  if (keptBy === undefined) throw refuse(`no kv keep rule covers all of ${prefix}`);
  if (keysSince === undefined)
    throw refuse('a large delete is still in progress, or has filled the kv keep rule');
  return { keysSince: Number(keysSince), changesSince: Number(changesSince ?? Infinity) };
}
