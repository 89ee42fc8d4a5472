/** The versions of a key that the history has, what each one changed, and a way back to it. */

import { useEffect, useState } from 'preact/hooks';
import type { HistoryResponse, HistoryVersion } from '../../../../../api/types/history.js';
import type { WireValue } from '../../../../../api/types.js';
import { type ApiError, apiErrorOf, call, withTimeout } from '../../api.js';
import { ActionButton, PolledAlert } from '../../components.js';
import { bytes, dateTime } from '../../format.js';
import type { Action } from '../../hooks.js';
import type { Entry } from '../entry.js';
import { escapeKey } from '../escapes.js';
import { Loading } from '../parts.js';
import { findJsonLoss, sizeOfValue } from '../value.js';
import { Diff, WholeValue } from './diff.js';

const PAGE_VERSIONS = 10;

interface VersionsProps {
  readonly name: string;
  /** Undefined if the key does not exist. */
  readonly current: Entry | undefined;
  readonly action: Action;
  /** Absent if no version may be restored now. */
  readonly onRestore: ((value: WireValue) => Promise<string>) | undefined;
}

export function Versions(props: VersionsProps) {
  const [pages, setPages] = useState(1);
  const { history, error } = useHistory(props.name, props.current?.revision, pages);
  const { versions = [], cursor = null } = history ?? {};
  return (
    <section class="versions" aria-label="Versions">
      <h3>Versions</h3>
      <PolledAlert error={error} />
      {history === undefined && error === undefined && <Loading what="versions" />}
      {history?.versions.length === 0 && <p class="muted">The history has no version of this key.</p>}
      <ol>
        {versions.map((version, at) => (
          <Version key={identify(version)} {...props} version={version} previous={versions[at + 1]} />
        ))}
      </ol>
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

/** Loads the newest pages, and again whenever the key has another revision. */
function useHistory(key: string, revision: string | undefined, pages: number) {
  const [state, setState] = useState<{ readonly history?: HistoryResponse; readonly error?: ApiError }>({});
  useEffect(() => {
    const stop = new AbortController();
    readHistory(key, pages, withTimeout(stop.signal)).then(
      (history) => !stop.signal.aborted && setState({ history }),
      (error: unknown) =>
        !stop.signal.aborted && setState((before) => ({ ...before, error: apiErrorOf(error) })),
    );
    return () => stop.abort();
  }, [key, revision, pages]);
  return state;
}

async function readHistory(key: string, pages: number, signal: AbortSignal): Promise<HistoryResponse> {
  const versions: HistoryVersion[] = [];
  let cursor: string | null = '';
  for (let read = 0; read < pages && cursor !== null; read += 1) {
    const page: HistoryResponse = await call('history', {
      query: { key, limit: PAGE_VERSIONS, cursor },
      signal,
    });
    versions.push(...page.versions);
    ({ cursor } = page);
  }
  return { versions, cursor };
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
          <small>
            {version.type === 'put' && <span>{bytes(sizeOfValue(version))}</span>}
            {version.time !== undefined && <time dateTime={version.time}>{dateTime(version.time)}</time>}
          </small>
        </summary>
        {isOpen && <Changes {...props} isCurrent={isCurrent} />}
      </details>
    </li>
  );
}

function valueOf(version: HistoryVersion | undefined): WireValue | undefined {
  if (version?.type !== 'put') return undefined;
  return version.valueBase64 === undefined ? { value: version.value } : { valueBase64: version.valueBase64 };
}

function Changes(props: VersionProps & { readonly isCurrent: boolean }) {
  const { version, previous, current, isCurrent, action, onRestore } = props;
  const value = valueOf(version);
  const isRestorable = value !== undefined && !isCurrent;
  const [view, setView] = useState('previous');
  const knowsPrevious = previous !== undefined || (version.type === 'put' && version.version === 1);
  return (
    <div class="changes">
      {isRestorable && (
        <p class="buttons">
          <select aria-label="Show" value={view} onChange={(event) => setView(event.currentTarget.value)}>
            <option value="previous">{knowsPrevious ? 'What this version changed' : 'This version'}</option>
            <option value="current">What restoring it would change</option>
          </select>
          {onRestore && (
            <ActionButton action={action} question={askToRestore(props, value)} work={() => onRestore(value)}>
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
  return [
    `Write the value of revision ${version.revision} to ${escapeKey(name)}?`,
    ...(losesJson ? ['The stored value is JSON, and that one is not.'] : []),
    ...(current === undefined ? ['The key will have no lease and no time to live.'] : []),
  ].join(' ');
}
