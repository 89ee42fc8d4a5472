/** The changes that rules keep for a folder. A deleted key is found here, and brought back. */

import { useState } from 'preact/hooks';
import type { KeptChangeSummary } from '../../../../../api/types/history.js';
import { ApiError } from '../../api.js';
import { ActionButton } from '../../components.js';
import { useAction } from '../../hooks.js';
import { useRights } from '../../rights.js';
import { replaceEntry } from '../entry.js';
import { escapeKey } from '../escapes.js';
import type { ListScope } from '../list/listing.js';
import {
  EXPIRY_LOST,
  isExpiring,
  readHistory,
  readKeptChanges,
  useLoaded,
  valueOf,
} from '../versions/history.js';
import { FolderRule } from './folder-rule.js';
import { groupByRevision, RevisionGroup } from './revision-group.js';

const READ_TIMEOUT_MS = 10_000;
const PAGE_REVISIONS = 10;

interface LatestChangesProps extends ListScope {
  /** The changes are loaded again when this changes, like the keys. */
  readonly round: string;
  readonly onChanged: () => void;
}

export function LatestChanges({ prefix, separator, round, onChanged }: LatestChangesProps) {
  const { isAdmin, mayWrite } = useRights();
  const [pages, setPages] = useState(1);
  const { value, error } = useLoaded(
    (signal) => readKeptChanges(prefix, pages, signal),
    [prefix, pages, round],
  );
  const action = useAction(onChanged);
  const { changes = [], cursor = null, keptBy } = value ?? {};
  const isEmpty = changes.length === 0 && cursor === null;
  if ((value ?? error) === undefined || (isEmpty && keptBy === undefined && !prefix.endsWith(separator)))
    return null;
  const groups = groupByRevision(changes);
  const shown = groups.slice(0, pages * PAGE_REVISIONS);
  const latestByKey = new Map(changes.toReversed().map((change) => [change.key, change]));
  const renderAction = (change: KeptChangeSummary) =>
    change.type === 'delete' &&
    mayWrite(change.key) &&
    latestByKey.get(change.key) === change && (
      <ActionButton class="inline" action={action} work={() => bringBack(change)}>
        Bring back
      </ActionButton>
    );
  return (
    <section class="versions latest" aria-label="Latest changes">
      <h3>Latest changes</h3>
      {error !== undefined && <p class="muted">Could not load the changes: {error.message}</p>}
      {error === undefined && isEmpty && (
        <p class="muted">
          {keptBy === undefined
            ? 'No changes are kept for this folder. An administrator can add a rule to keep ' +
              'changes and their authors.'
            : 'No changes have been kept yet.'}
        </p>
      )}
      <ol>
        {shown.map((group) => (
          <RevisionGroup
            key={group[0].revision}
            prefix={prefix}
            changes={group}
            isKept={keptBy !== undefined}
            mayContinue={cursor !== null && group.at(-1) === changes.at(-1)}
            renderAction={renderAction}
          />
        ))}
      </ol>
      {(cursor !== null || shown.length < groups.length) && (
        <button type="button" onClick={() => setPages(pages + 1)}>
          Earlier changes
        </button>
      )}
      {isAdmin && <FolderRule prefix={prefix} round={round} action={action} />}
    </section>
  );
}

async function bringBack({ key, revision }: KeptChangeSummary): Promise<string> {
  const name = escapeKey(key);
  const { versions } = await readHistory(key, 1, AbortSignal.timeout(READ_TIMEOUT_MS));
  const [latest] = versions;
  if (latest !== undefined && latest.revision !== revision)
    throw new ApiError('revision-mismatch', `Another client has changed ${name}: nothing was written.`);
  // The transaction that deleted the key may also have written it, and nobody saw that value.
  const last = versions.find((version) => version.revision !== revision);
  const value = valueOf(last);
  if (value === undefined)
    throw new ApiError(
      'revision-compacted',
      `The last value of ${name} was erased or is no longer in the history. A backup may have it.`,
    );
  const question = `Bring back ${name} with its last value?`;
  if (!confirm(isExpiring(last) ? `${question} ${EXPIRY_LOST}` : question)) return 'Nothing was written.';
  await replaceEntry(undefined, { key, ...value });
  return `Brought ${name} back.`;
}
