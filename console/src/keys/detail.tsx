import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import type { DeleteResponse, GetResponse, SetRequest, SetResponse } from '../../../api/types.js';
import { ApiError, call } from '../api.js';
import { bytes } from '../format.js';
import { useAction, usePolled } from '../hooks.js';
import { ActionButton, Alert, Expiry, Field, PolledAlert, submitTo } from '../components.js';
import { History } from './changes.js';
import { formatValue, withLineBreaksOf } from './value.js';

interface DetailProps {
  /** Undefined for a new key. */
  readonly name: string | undefined;
  readonly suggestedKey: string;
  readonly onSaved: (name: string) => void;
  readonly onDeleted: () => void;
}

const POLL_MS = 2_000;

type Entry = GetResponse & {
  /** When it expires, by `performance.now()`; undefined if it has no time to live. */
  readonly expiresAtMs: number | undefined;
};

async function find(key: string, signal: AbortSignal): Promise<Entry | 'missing'> {
  try {
    const stored = await call<GetResponse>('get', { query: { key, verbose: true }, signal });
    return {
      ...stored,
      expiresAtMs: stored.ttlMs === undefined ? undefined : performance.now() + stored.ttlMs,
    };
  } catch (error) {
    if (error instanceof ApiError && error.code === 'key-not-found') return 'missing';
    throw error;
  }
}

/** An edit in progress, with the entry as it was when the edit began. */
interface Draft {
  /** Undefined if the key was missing. */
  readonly entry: Entry | undefined;
}

/**
 * Shows and edits one key. Writes are conditional, so that changes by others are not overwritten.
 */
export function Detail({ name, suggestedKey, onSaved, onDeleted }: DetailProps) {
  const {
    value: found,
    error,
    refresh,
  } = usePolled(async (signal) => (name === undefined ? undefined : find(name, signal)), POLL_MS);
  const [draft, setDraft] = useState<Draft | undefined>(
    name === undefined ? { entry: undefined } : undefined,
  );
  const action = useAction();
  const section = useRef<HTMLElement>(null);
  const button = useRef<HTMLButtonElement>(null);
  const wasEditing = useRef(false);
  useEffect(() => section.current?.scrollIntoView({ block: 'nearest' }), [name]);
  useEffect(() => {
    if (wasEditing.current) button.current?.focus();
    wasEditing.current = draft !== undefined;
  }, [draft]);
  const entry = found === 'missing' ? undefined : found;
  const isChanged =
    draft !== undefined && found !== undefined && !action.isBusy && entry?.revision !== draft.entry?.revision;
  const edit = (): void => {
    action.clear();
    setDraft({ entry });
  };
  const remove = async ({ key, revision: ifRevision }: GetResponse): Promise<string> => {
    await call<DeleteResponse>('delete', { method: 'DELETE', query: { key, ifRevision } });
    onDeleted();
    return 'Deleted.';
  };
  return (
    <section class="detail" aria-label="Key" ref={section}>
      {name !== undefined && <h2>{name}</h2>}
      {found === 'missing' && <p class="muted">This key does not exist.</p>}
      {action.error ? <Alert error={action.error} /> : <PolledAlert error={error} />}
      {entry !== undefined && (draft === undefined || isChanged) && <Value entry={entry} />}
      {isChanged && (
        <p>
          Another client has {entry === undefined ? 'deleted this key' : 'written this value'} meanwhile.{' '}
          <button type="button" onClick={edit}>
            Replace it
          </button>
        </p>
      )}
      {draft !== undefined ? (
        <Editor
          entry={draft.entry}
          name={name}
          suggestedKey={suggestedKey}
          isBusy={action.isBusy}
          onCancel={() => (name === undefined ? onDeleted() : setDraft(undefined))}
          onSave={(body) =>
            action.run(async () => {
              await write(body).finally(refresh);
              setDraft(undefined);
              onSaved(body.key);
              return 'Saved.';
            })
          }
        />
      ) : (
        <p class="buttons">
          <button type="button" ref={button} onClick={edit} disabled={found === undefined}>
            {entry === undefined ? 'Write' : 'Change'}
          </button>
          {entry && (
            <ActionButton
              class="danger"
              action={action}
              question={`Delete ${entry.key}?`}
              work={() => remove(entry)}
            >
              Delete
            </ActionButton>
          )}
        </p>
      )}
      {name !== undefined && <History name={name} />}
    </section>
  );
}

function Value({ entry }: { readonly entry: GetResponse }) {
  const formatted = useMemo(() => formatValue(entry), [entry.revision]);
  return (
    <>
      <p class="muted">
        {formatted.kind}, {bytes(formatted.bytes)}, revision {entry.revision}
        {entry.lease !== undefined && `, lease ${entry.lease}`}
        {entry.ttlMs !== undefined && (
          <>
            , <Expiry ttlMs={entry.ttlMs} revision={entry.revision} />
          </>
        )}
      </p>
      <pre class={`value ${formatted.kind}`} tabIndex={0}>
        {formatted.text}
      </pre>
    </>
  );
}

async function write(body: SetRequest): Promise<void> {
  try {
    await call<SetResponse>('set', { method: 'POST', body });
  } catch (error) {
    if (!(error instanceof ApiError) || error.code !== 'revision-mismatch') throw error;
    const reason = body.ifAbsent === true ? 'This key exists already' : 'Another client has changed this key';
    throw new ApiError(error.code, `${reason}: nothing was written.`);
  }
}

interface EditorProps {
  readonly entry: Entry | undefined;
  /** Undefined for a new key. */
  readonly name: string | undefined;
  readonly suggestedKey: string;
  readonly isBusy: boolean;
  readonly onSave: (body: SetRequest) => void;
  readonly onCancel: () => void;
}

/** The time to live as the editor shows it. */
function formatSeconds(entry: Entry | undefined): string {
  return entry?.ttlMs === undefined ? '' : String(Math.ceil(entry.ttlMs / 1000));
}

/** Keeps the time of expiry unless the user has changed the seconds; undefined: never. */
function calculateTtlMs(entry: Entry | undefined, seconds: string): number | undefined {
  if (entry?.expiresAtMs !== undefined && seconds === formatSeconds(entry))
    return Math.max(1, Math.round(entry.expiresAtMs - performance.now()));
  return Number(seconds) > 0 ? Math.round(Number(seconds) * 1000) : undefined;
}

function Editor({ entry, name, suggestedKey, isBusy, onSave, onCancel }: EditorProps) {
  const isBinary = entry?.valueBase64 !== undefined;
  const form = useRef<HTMLFormElement>(null);
  useEffect(() => form.current?.querySelector<HTMLElement>('input, textarea')?.focus(), []);
  const save = submitTo((field) => {
    // Forms send CRLF, whatever was entered.
    const text = (fieldName: string): string => field(fieldName).replace(/\r\n/g, '\n');
    const ttlMs = calculateTtlMs(entry, text('seconds'));
    onSave({
      key: name ?? text('key'),
      value: withLineBreaksOf(entry?.value ?? '', text('value')),
      // A set without them would take the key off its lease, and end its time to live.
      ...(entry?.lease !== undefined && { lease: entry.lease }),
      ...(ttlMs !== undefined && { ttlMs }),
      ...(entry === undefined ? { ifAbsent: true } : { ifRevision: entry.revision }),
    });
  });
  return (
    <form ref={form} onSubmit={save}>
      {name === undefined && <Field label="Key" name="key" defaultValue={suggestedKey} required />}
      {isBinary && <p class="muted">The value is binary. Saving replaces it with the text below.</p>}
      <label>
        Value
        <textarea name="value" rows={10} spellcheck={false} defaultValue={entry?.value ?? ''} />
      </label>
      {entry?.lease !== undefined && (
        <p class="muted">The key stays on the lease {entry.lease}, and is deleted when that ends.</p>
      )}
      <Field
        label={`Expires after seconds (empty: ${entry?.lease === undefined ? 'never' : 'with the lease'})`}
        name="seconds"
        type="number"
        min="0.001"
        step="any"
        defaultValue={formatSeconds(entry)}
      />
      <p class="buttons">
        <button type="submit" disabled={isBusy}>
          Save
        </button>
        <button type="button" onClick={onCancel}>
          Cancel
        </button>
      </p>
    </form>
  );
}
