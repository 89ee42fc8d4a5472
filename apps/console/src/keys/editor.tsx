import { useEffect, useRef, useState } from 'preact/hooks';
import { Field, submitTo } from '../components.js';
import { confirmDiscard } from '../unsaved.js';
import { type Entry, keepExpiry, type KeyExpiry, type Replacement } from './entry.js';
import { escapeKey } from './escapes.js';
import { findJsonError, findJsonLoss, findJsonTypo, indentJson, withLineBreaksOf } from './value.js';

interface EditorProps {
  /** The entry as it was when the edit began. */
  readonly entry: Entry | undefined;
  /** Set if another client has changed the key since; `current` is undefined after a delete. */
  readonly conflict: { readonly current: Entry | undefined } | undefined;
  /** Undefined for a new key. */
  readonly name: string | undefined;
  readonly suggestedKey: string;
  readonly isBusy: boolean;
  readonly onSave: (seen: Entry | undefined, replacement: Replacement) => void;
  readonly onCancel: () => void;
}

/** The time to live as the editor shows it. */
function formatSeconds(entry: Entry | undefined): string {
  return entry?.ttlMs === undefined ? '' : String(Math.ceil(entry.ttlMs / 1000));
}

/** Keeps the time of expiry unless the user has changed the seconds. */
function calculateExpiry(entry: Entry | undefined, seconds: string): KeyExpiry {
  if (seconds === formatSeconds(entry)) return keepExpiry(entry);
  return Number(seconds) > 0 ? { ttlMs: Math.round(Number(seconds) * 1000) } : {};
}

interface Objection {
  readonly reason: string;
  /** That of the parser. */
  readonly error: string;
  /** The label of the button that overrules it. */
  readonly override: string;
}

function findObjection(stored: string | undefined, text: string): Objection | undefined {
  const loss = findJsonLoss(stored, text);
  if (loss !== undefined)
    return {
      reason: 'the stored value is JSON, but this text is not',
      error: loss,
      override: 'Replace the JSON anyway',
    };
  const error = findJsonTypo(text);
  if (error === undefined) return undefined;
  return { reason: 'this text looks like JSON, but is invalid', error, override: 'Store it as text' };
}

export function Editor({ entry, conflict, name, suggestedKey, isBusy, onSave, onCancel }: EditorProps) {
  const isBinary = entry?.valueBase64 !== undefined;
  // The form shows the lease and the expiry that the key will have.
  const latest = conflict?.current ?? entry;
  const form = useRef<HTMLFormElement>(null);
  /** A write of invalid JSON, which waits for a second click. */
  const [held, setHeld] = useState<Objection & { readonly save: () => void }>();
  useEffect(() => form.current?.querySelector<HTMLElement>('input, textarea')?.focus(), []);
  const submit = submitTo((field) => {
    // Forms send CRLF, whatever was entered.
    const text = (fieldName: string): string => field(fieldName).replace(/\r\n/g, '\n');
    const value = withLineBreaksOf(entry?.value ?? '', text('value'));
    const seen = field('intent') === 'replace' ? conflict?.current : entry;
    const lease = latest?.lease === undefined ? {} : { lease: latest.lease };
    const save = (): void =>
      onSave(seen, { key: name ?? text('key'), value, ...lease, ...calculateExpiry(seen, text('seconds')) });
    const objection = findObjection(latest?.value, value);
    if (objection === undefined) save();
    else setHeld({ save, ...objection });
  });
  const cancel = (): void => {
    if (!confirmDiscard('form')) return;
    // Otherwise, leaving the page of a new key would ask again.
    form.current?.reset();
    onCancel();
  };
  const subject = name === undefined ? 'the new key' : `your changes to ${escapeKey(name)}`;
  return (
    <form ref={form} data-unsaved={subject} onSubmit={submit} onInput={() => setHeld(undefined)}>
      {name === undefined && <Field label="Key" name="key" defaultValue={suggestedKey} required />}
      {isBinary && <p class="muted">The value is binary. Saving replaces it with the text below.</p>}
      <ValueField stored={entry?.value ?? ''} />
      <LifetimeField entry={latest} />
      {conflict && (
        <p class="notice">
          Another client {conflict.current ? 'saved the value above' : 'deleted this key'} while you were
          editing.
        </p>
      )}
      {held && (
        <p class="notice" role="alert">
          <strong>Not saved: {held.reason}.</strong> {held.error}
        </p>
      )}
      <p class="buttons">
        <button type="submit" disabled={isBusy}>
          Save
        </button>
        <button type="button" onClick={cancel}>
          Cancel
        </button>
        {conflict && (
          <button type="submit" class="danger" name="intent" value="replace">
            Replace it
          </button>
        )}
        {held && (
          <button type="button" class="danger" disabled={isBusy} onClick={held.save}>
            {held.override}
          </button>
        )}
      </p>
    </form>
  );
}

function LifetimeField({ entry }: { readonly entry: Entry | undefined }) {
  const lease = entry?.lease;
  return (
    <>
      {lease !== undefined && (
        <p class="muted">The key stays attached to lease {lease}, and is deleted when the lease ends.</p>
      )}
      <Field
        label={`Expiry in seconds (empty: ${lease === undefined ? 'never' : 'with the lease'})`}
        name="seconds"
        type="number"
        min="0.001"
        step="any"
        defaultValue={formatSeconds(entry)}
      />
    </>
  );
}

/** It indents only on request, since the white space is saved with the value. */
function ValueField({ stored }: { readonly stored: string }) {
  const area = useRef<HTMLTextAreaElement>(null);
  const [error, setError] = useState<string>();
  const indent = (): void => {
    if (area.current === null) return;
    const text = area.current.value;
    area.current.value = indentJson(text) ?? text;
    setError(findJsonError(text));
  };
  return (
    <>
      <label>
        Value
        <textarea
          ref={area}
          name="value"
          rows={10}
          spellcheck={false}
          defaultValue={stored}
          onInput={() => setError(undefined)}
        />
      </label>
      <button type="button" onClick={indent}>
        Indent JSON
      </button>
      {error !== undefined && (
        <p class="notice" role="alert">
          <strong>This text is not JSON.</strong> {error}
        </p>
      )}
    </>
  );
}
