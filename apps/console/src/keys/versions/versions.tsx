/** The versions of a key that the history has, what each one changed, and a way back to it. */

import { useState } from 'preact/hooks';
import { formatSize } from '../../../../../api/format/format-size.js';
import type { HistoryResponse, HistoryVersion } from '../../../../../api/types/history.js';
import type { WireValue } from '../../../../../api/types.js';
import { ActionButton, PolledAlert } from '../../components.js';
import type { Action } from '../../hooks.js';
import type { Entry } from '../entry.js';
import { escapeKey } from '../escapes.js';
import { Loading } from '../parts.js';
import { findJsonLoss, sizeOfValue } from '../value.js';
import { Diff, WholeValue } from './diff.js';
import { EXPIRY_LOST, isErased, isExpiring, readHistory, useLoaded, valueOf } from './history.js';
import { Origin } from './origin.js';

interface VersionsProps {
  readonly name: string;
  /** Undefined if the key does not exist. */
  readonly current: Entry | undefined;
  readonly action: Action;
  /** Absent if no version may be restored now. */
  readonly onRestore: ((value: WireValue, wasExpiring: boolean) => Promise<string>) | undefined;
}

export function Versions(props: VersionsProps) {
  const [pages, setPages] = useState(1);
  const { value: history, error } = useLoaded(
    (signal) => readHistory(props.name, pages, signal),
    [props.name, props.current?.revision, pages],
  );
  const { versions = [], cursor = null } = history ?? {};
  return (
    <section class="versions" aria-label="Versions">
      <h3>Versions</h3>
      <PolledAlert error={error} />
      {history === undefined && error === undefined && <Loading what="versions" />}
      {history?.versions.length === 0 && <p class="muted">The history has no versions of this key.</p>}
      <ol>
        {versions.map((version, at) => (
          <Version key={identify(version)} {...props} version={version} previous={versions[at + 1]} />
        ))}
      </ol>
      {history !== undefined && <OlderVersions history={history} />}
      {cursor !== null && (
        <button type="button" onClick={() => setPages(pages + 1)}>
          Older versions
        </button>
      )}
    </section>
  );
}

/** One revision may write a key more than once. */
const identify = (version: HistoryVersion): string =>
  `${version.revision} ${version.type === 'put' ? (version.version ?? 0) : 'deleted'}`;

/** A list that reaches back to the creation of the key needs no remark. */
function OlderVersions({ history: { versions, older, keptBy } }: { readonly history: HistoryResponse }) {
  if (older !== 'gone' && !(older === 'unknown' && versions.length === 0)) return null;
  return (
    <p class="muted">
      {older === 'gone' ? 'Older versions are gone.' : 'If it was deleted, its versions are gone.'} A backup
      may have them: see <code>kv restore --only-key</code>.{' '}
      {keptBy === undefined ? (
        <>
          An administrator can keep future changes with their authors, on the folder's page or with{' '}
          <code>kv keep</code>.
        </>
      ) : (
        <>
          The rule for {escapeKey(keptBy)} keeps only changes made after it was created, within the limits
          that <code>kv keep</code> shows.
        </>
      )}
    </p>
  );
}

interface VersionProps extends VersionsProps {
  readonly version: HistoryVersion;
  /** Undefined if it is not known. */
  readonly previous: HistoryVersion | undefined;
}

function Version(props: VersionProps) {
  const { version, current } = props;
  const [isOpen, setOpen] = useState(false);
  const isCurrent =
    version.type === 'put' && version.revision === current?.revision && version.version === current.version;
  return (
    <li>
      <details onToggle={(event) => setOpen(event.currentTarget.open)}>
        <summary>
          <span>revision {version.revision}</span>
          {isCurrent && <span class="tag">current</span>}
          {version.type === 'delete' && <span class="tag danger">{version.reason ?? 'deleted'}</span>}
          {isErased(version) && <span class="tag">erased</span>}
          <small>
            {version.type === 'put' && !isErased(version) && <span>{formatSize(sizeOfValue(version))}</span>}
            <Origin origin={version} />
          </small>
        </summary>
        {isOpen && <Changes {...props} isCurrent={isCurrent} />}
      </details>
    </li>
  );
}

function Changes(props: VersionProps & { readonly isCurrent: boolean }) {
  const { version, previous, current, isCurrent, action, onRestore } = props;
  const value = valueOf(version);
  const isRestorable = value !== undefined && !isCurrent;
  const [view, setView] = useState('previous');
  const knowsPrevious =
    previous === undefined ? version.type === 'put' && version.version === 1 : !isErased(previous);
  if (version.type === 'put' && version.erased !== undefined)
    return (
      <p class="changes muted">
        This value was erased <Origin origin={version.erased} isInSentence />.
      </p>
    );
  return (
    <div class="changes">
      {isRestorable && (
        <p class="buttons">
          <select aria-label="Show" value={view} onChange={(event) => setView(event.currentTarget.value)}>
            <option value="previous">{knowsPrevious ? 'What this version changed' : 'This version'}</option>
            <option value="current">What restoring it would change</option>
          </select>
          {onRestore && (
            <ActionButton
              action={action}
              question={askToRestore(props, value)}
              work={() => onRestore(value, isExpiring(version))}
            >
              Restore this one
            </ActionButton>
          )}
        </p>
      )}
      {isRestorable && view === 'current' ? (
        <Diff before={current} after={value} />
      ) : knowsPrevious ? (
        <Diff before={valueOf(previous)} after={value} />
      ) : (
        <WholeValue value={value} />
      )}
    </div>
  );
}

function askToRestore({ name, version, current }: VersionProps, value: WireValue): string {
  const losesJson = findJsonLoss(current?.value, value.value ?? '') !== undefined;
  const isPermanent = (current?.ttlMs ?? current?.lease) === undefined;
  return [
    `Restore ${escapeKey(name)} to its value at revision ${version.revision}?`,
    ...(losesJson ? ['The current value is JSON, but that version is not.'] : []),
    ...(isExpiring(version) && isPermanent ? [EXPIRY_LOST] : []),
    ...(!isExpiring(version) && !isPermanent
      ? ['The key will lose its expiry or lease, because that version was permanent.']
      : []),
  ].join(' ');
}
