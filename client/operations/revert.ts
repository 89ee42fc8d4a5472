/** Puts an earlier version of a key back: it reads the history, and makes a conditional write. */

import type { Operation } from '../calls/operation.js';
import { codecs } from '../codec.js';
import { createError, invalidArgument, type KVError } from '../errors.js';
import type { HistoryPage, RevertOptions, RevertResult } from '../history-types.js';
import type { Namespace } from '../namespace.js';
import { checkOptions, checkTtl } from '../settings.js';
import { areEqual, checkRevision } from './encoding.js';
import { deleteOperation, runInSlot, type Sending, setOperation } from './keys.js';
import { historyOperation, type PagePosition, type RawHistoryPage } from './listings/history.js';

type Version = HistoryPage<Uint8Array>['versions'][number];
type Call = <T>(operation: Operation<T>) => Promise<T>;

const PAGE_VERSIONS = 100;

export async function revert<V>(
  namespace: Namespace<V>,
  key: string,
  options: RevertOptions,
): Promise<RevertResult> {
  checkOptions('revert', options);
  namespace.refuseInCallback('revert');
  const { to, ttlMs, signal } = options;
  checkRevision(to, 'to');
  if (ttlMs !== null) checkTtl('ttlMs', ttlMs);
  return runInSlot(namespace, key, options, (slot, sending) => {
    // The value that is replaced may be one that the codec refuses.
    const raw = namespace.withCodec(codecs.bytes).pinned();
    const limit = slot.startTimeLimit();
    const call: Call = (operation) => limit.count(raw.call(operation, limit.takeCallOptions(signal)));
    return revertInSlot(raw, call, sending, key, { to, ttlMs });
  });
}

async function revertInSlot(
  raw: Namespace<Uint8Array>,
  call: Call,
  sending: Sending,
  key: string,
  { to, ttlMs }: RevertOptions,
): Promise<RevertResult> {
  const { latest, target } = await findVersions(raw, call, key, to);
  if (target?.type === 'erased')
    throw goneError(
      key,
      `the value of ${JSON.stringify(key)} at revision ${target.revision} was erased; set a new value instead`,
    );
  const ifRevision = latest.type === 'delete' ? undefined : latest.revision;
  const hasNewTtl = ttlMs !== undefined && ttlMs !== null;
  if (target?.type === 'put') {
    const isSameValue = latest.type === 'put' && areEqual(latest.value, target.value);
    // A value that was permanent must not inherit the expiry of the write that is undone.
    const isExpiryKept = ttlMs === undefined && isExpiring(target);
    if (isExpiryKept && !isExpiring(latest))
      throw invalidArgument(
        'ttlMs',
        `that version of ${JSON.stringify(key)} had an expiry or a lease, and would come back permanent; retry for this key only with a new ttlMs, such as '1h', or with ttlMs: null to make it permanent`,
      );
    if (to === undefined && isSameValue && isExpiryKept)
      throw invalidArgument(
        'to',
        `the last write to ${JSON.stringify(key)} did not change its value, and a revert can't restore an earlier expiry; choose a revision from its history, or set the expiry`,
      );
    const keepTtl = isExpiryKept || (!hasNewTtl && !isExpiring(latest));
    const condition = ifRevision === undefined ? { ifAbsent: true } : { ifRevision, keepTtl };
    const options = { ttlMs: ttlMs ?? undefined, ...condition };
    const { revision } = await call(setOperation(raw, key, target.value, options, sending));
    const isUnchanged = isSameValue && keepTtl;
    return {
      type: 'put',
      revision,
      restored: target.revision,
      ...(isExpiryKept && { isExpiryKept }),
      ...(isUnchanged && { isUnchanged }),
    };
  }
  if (hasNewTtl)
    throw invalidArgument(
      'ttlMs',
      `ttlMs needs an earlier value, but ${JSON.stringify(key)} did not exist then; choose a revision from its history, or omit ttlMs to delete the key`,
    );
  if (ifRevision === undefined) return { type: 'delete', isUnchanged: true };
  await call(deleteOperation(raw, key, { ifRevision }, sending));
  return { type: 'delete' };
}

function isExpiring(version: Version): boolean {
  return version.type === 'put' && version.isExpiring === true;
}

/** Without a `target`, the last change has created the key. */
async function findVersions(
  raw: Namespace<Uint8Array>,
  call: Call,
  key: string,
  to: string | undefined,
): Promise<{ readonly latest: Version; readonly target?: Version }> {
  const name = JSON.stringify(key);
  const query = { consistency: 'linearizable', limit: to === undefined ? 2 : PAGE_VERSIONS } as const;
  const notAVersion = (): KVError =>
    invalidArgument('to', `${name} was not changed at revision ${to}; choose a revision from its history`);
  let latest: Version | undefined;
  let position: PagePosition | undefined = {};
  while (position !== undefined) {
    const page: RawHistoryPage = await call(historyOperation(raw, key, query, position));
    for (const version of page.versions) {
      latest ??= version;
      if (to === undefined) {
        // A transaction may change a key several times, and is undone as a whole.
        if (version.revision !== latest.revision) return { latest, target: version };
      } else if (BigInt(version.revision) === BigInt(to)) return { latest, target: version };
      else if (BigInt(version.revision) < BigInt(to)) throw notAVersion();
    }
    position = page.next;
    if (position !== undefined || latest === undefined) continue;
    const oldest = page.versions.at(-1);
    if (to === undefined && oldest?.type === 'put' && oldest.version === 1) return { latest };
    if (to !== undefined && page.older === 'none') throw notAVersion();
  }
  const wanted = to === undefined ? 'no earlier version' : `no version at revision ${to}`;
  throw goneError(
    key,
    `the history of ${name} has ${wanted}; a backup may have it; to keep future changes, add a history rule (kv keep)`,
  );
}

function goneError(key: string, message: string): KVError {
  return createError({ code: 'revision-compacted', message, key });
}
