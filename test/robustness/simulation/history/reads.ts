/** Reads keys, pages and versions, and compares every answer with the model. */

import { etcdRevisionOf, lastEtcdRevisionOf } from '../../../../state-machine/kv/layout/etcd-revision.js';
import { invariant } from '../../../../raft/invariant.js';
import type { KeyHistoryCursor, ListQuery, ListResult, Moment } from '../../../../store/queries.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import type { Answer } from '../workload/exchange.js';
import type { Change } from './model.js';
import { BULK, checkSame, describeWrite, pickKey, pickRevision, type HistoryParts } from './parts.js';

function pickMoment(parts: HistoryParts): Moment {
  const revision = pickRevision(parts);
  return parts.random.chance(0.2) ? { revision, commandIndex: parts.random.integer(0, 2) } : { revision };
}

function toEtcdRevision({ revision, commandIndex }: Moment): number {
  return commandIndex === undefined
    ? lastEtcdRevisionOf(revision)
    : etcdRevisionOf({ revision, commandIndex });
}

/** Only what may be lost is refused as compacted, and no request is refused as invalid. */
function checkRefusal(
  { model, reached }: HistoryParts,
  answer: Answer<unknown>,
  at: Moment | undefined,
): void {
  if (answer.type !== 'failed') return;
  invariant(answer.code !== 'bad-request', () => `a read at ${at?.revision} is refused as invalid`);
  if (answer.code !== 'revision-compacted') return;
  invariant(
    at !== undefined && model.mayLackState(toEtcdRevision(at)),
    () => `a read at ${at?.revision} is refused as compacted, but that must be kept`,
  );
  reached('read refused');
}

export function readPastKeys(
  parts: HistoryParts,
  then: () => void,
  keys = Array.from({ length: parts.random.integer(1, 4) }, () => pickKey(parts)),
  moment = pickMoment(parts),
): void {
  const { model, reached } = parts;
  const at = toEtcdRevision(moment);
  const isBeforeUpgrade = moment.revision < model.upgradedAt && model.upgradedAt < Infinity;
  const isCompacted = at < model.compacted && at < (model.changes.at(-1)?.etcdRevision ?? 0);
  parts.ask(
    (service) => service.read(keys, 'linearizable', moment),
    (answer, host) => {
      checkRefusal(parts, answer, moment);
      if (answer.type === 'done') {
        invariant(!isCompacted, () => `${host.id} reads at ${moment.revision}, which was compacted before`);
        const expected = keys.map((key) => model.get(key, at));
        checkSame(
          `a read of ${keys.join()} at ${JSON.stringify(moment)} through ${host.id}`,
          answer.value.entries.map((entry) => describeWrite(entry)),
          expected.map((write) => describeWrite(write)),
        );
        const replaced = expected.filter((write) => write && write !== model.get(write.key, Infinity));
        if (replaced.length > 0) reached('past key');
        if (replaced.length > 0 && isBeforeUpgrade) reached('read before the upgrade');
        if (replaced.length > 0 && host.disk.wasRestored) reached('read after a snapshot');
        if (
          replaced.some(
            (write) => write && write.revision < model.upgradedAt && moment.revision > model.upgradedAt,
          )
        )
          reached('read across the upgrade');
      }
      then();
    },
  );
}

/** The current keys must be those of the revision that the answer names, even if it is stale. */
export function readCurrentKeys(parts: HistoryParts, keys: readonly string[], through: Host): void {
  parts.ask(
    (service) => service.read(keys, 'stale'),
    (answer) => {
      if (answer.type !== 'done') return;
      const { entries, revision } = answer.value;
      checkSame(
        `a read of ${keys.join()} at the current revision ${revision} through ${through.id}`,
        entries.map((entry) => describeWrite(entry)),
        keys.map((key) => describeWrite(parts.model.get(key, lastEtcdRevisionOf(revision)))),
      );
    },
    through,
  );
}

function drawQuery({ random }: HistoryParts, isBulk: boolean): ListQuery {
  return {
    prefix: isBulk ? BULK.prefix : random.pick(['h/', 'h/', 'h/a']),
    limit: isBulk ? random.integer(150, 700) : random.integer(1, 4),
    reverse: random.chance(0.3),
    keysOnly: random.chance(0.2),
    count: random.chance(0.6),
    bytesMax: Infinity,
    ...(random.chance(0.2) && { delimiter: isBulk ? '0' : '/' }),
  };
}

/** One stale page of the large range. */
export function readCurrentPage(parts: HistoryParts, through: Host, options?: Partial<ListQuery>): void {
  const query = { ...drawQuery(parts, true), ...options };
  parts.ask(
    (service) => service.list(query, 'stale'),
    (answer) => {
      if (answer.type === 'done') checkPage(parts, query, answer.value);
    },
    through,
  );
}

/** Each page goes to any node: at a fixed moment, or like a cursor at the last page's revision. */
export function readPages(parts: HistoryParts, then: () => void): void {
  const { cluster, model, random, reached } = parts;
  const isBulk = parts.hasBulk && random.chance(0.25);
  const next = (query: ListQuery): void => {
    const { committed } = cluster.oracle;
    parts.ask(
      (service) => service.list(query, 'linearizable'),
      (answer) => {
        checkRefusal(parts, answer, query.at);
        if (answer.type !== 'done') {
          then();
          return;
        }
        const { revision, more, lastKey } = answer.value;
        const wanted = query.at?.revision ?? query.preferredRevision;
        const mayBeCurrent =
          wanted === undefined || (!query.at && model.mayLackState(lastEtcdRevisionOf(wanted)));
        invariant(
          revision === wanted || (mayBeCurrent && revision >= committed),
          () => `a page is of revision ${revision}; ${wanted} was asked for, and ${committed} committed`,
        );
        checkPage(parts, query, answer.value);
        if (revision < (model.changes.at(-1)?.revision ?? 0) && revision === wanted)
          reached(query.at ? 'past page' : 'later page');
        if (isBulk && query.after !== undefined && query.count === true)
          reached('counted page of a large range');
        if (more) next({ ...query, after: lastKey, preferredRevision: revision });
        else then();
      },
    );
  };
  next({ ...drawQuery(parts, isBulk), ...(random.chance(0.5) && { at: pickMoment(parts) }) });
}

function checkPage({ model, reached }: HistoryParts, query: ListQuery, page: ListResult): void {
  const { prefix = '', after, reverse, limit, delimiter, keysOnly } = query;
  const what = `the page ${JSON.stringify(query)} of revision ${page.revision}`;
  const listAt = (at: number): Change[] => {
    const all = model.list(prefix, at);
    const rest = all.filter(({ key }) => after === undefined || (reverse ? key < after : key > after));
    return reverse ? rest.reverse() : rest;
  };
  const rest = listAt(toEtcdRevision(query.at ?? page));
  const folderOf = (key: string): string =>
    delimiter === undefined ? '' : key.slice(0, key.indexOf(delimiter, prefix.length) + 1);
  // A folder takes one place of the page, like a key.
  const places = [...new Set(rest.map(({ key }) => folderOf(key) || key))];
  const taken = new Set(places.slice(0, limit));
  const held = rest.filter(({ key }) => taken.has(folderOf(key) || key));
  const inFolders = held.map(({ key }) => folderOf(key)).filter((folder) => folder !== '');
  checkSame(
    what,
    [
      ...page.entries.map((entry) => describeWrite(entry, !keysOnly)),
      ...(page.folders ?? []).flatMap((folder) => Array<string>(folder.count).fill(folder.prefix)),
      `more ${page.more}`,
      `count ${page.count}`,
    ],
    [
      ...held.filter(({ key }) => folderOf(key) === '').map((write) => describeWrite(write, !keysOnly)),
      ...inFolders,
      `more ${places.length > limit}`,
      `count ${query.count === true ? rest.length : undefined}`,
    ],
  );
  const folderBytes = (folder: string): number =>
    held.reduce(
      (sum, { key, value = '' }) => sum + (folderOf(key) === folder ? key.length + value.length : 0),
      0,
    );
  checkSame(
    `the sizes of the folders in ${what}`,
    (page.folders ?? []).map(({ bytes }) => String(bytes)),
    [...new Set(inFolders)].map((folder) => String(folderBytes(folder))),
  );
  if (inFolders.length > 0) reached('folders');
  // etcd's clients ask for their later pages at the etcd revision of the first one.
  const isFirst = query.at === undefined && query.preferredRevision === undefined;
  if (isFirst && page.revision > model.upgradedAt)
    checkSame(
      `${what}, at its etcd revision,`,
      listAt(page.etcdRevision).map((write) => describeWrite(write)),
      rest.map((write) => describeWrite(write)),
    );
}

/** The pages hold the changes of a key without a gap, from the newest to those that may be lost. */
export function readVersions(parts: HistoryParts, then: () => void): void {
  const { cluster, model, random, reached } = parts;
  const key = pickKey(parts);
  const { committed } = cluster.oracle;
  const found: string[] = [];
  const describe = (change: Change): string =>
    change.value === undefined ? `deleted@${change.revision}` : describeWrite(change);
  const check = (): void => {
    const all = model.changesOf(key).toReversed();
    const first = all.findIndex((change) => describe(change) === found[0] || change.revision <= committed);
    const from = first < 0 ? all.length : first;
    checkSame(`the history of ${key}`, found, all.slice(from, from + found.length).map(describe));
    const omitted = all[from + found.length];
    const end = omitted?.value === undefined ? omitted : all[from + found.length - 1];
    invariant(
      omitted === undefined || (end !== undefined && model.mayLackChanges(end.etcdRevision)),
      () => `the history of ${key} lacks ${omitted && describe(omitted)}`,
    );
    if (found.length > 2) reached('versions');
  };
  const next = (from: KeyHistoryCursor | undefined): void => {
    const limit = random.pick([1, 2, 5, 100]);
    parts.ask(
      (service) => service.keyHistory({ key, limit, from }, 'linearizable'),
      (answer) => {
        if (answer.type !== 'done') {
          then();
          return;
        }
        for (const { entry, revision } of answer.value.items)
          found.push(entry === undefined ? `deleted@${revision}` : describeWrite(entry));
        if (answer.value.next === undefined) {
          check();
          then();
        } else next(answer.value.next);
      },
    );
  };
  next(undefined);
}
