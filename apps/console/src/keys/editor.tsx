import { useEffect, useRef, useState } from 'preact/hooks';
import { Field, submitTo } from '../components.js';
import { confirmDiscard } from '../unsaved.js';
import { type Entry, keepExpiry, type KeyExpiry, type Replacement } from './entry.js';
import { escapeKey } from './escapes.js';
import { findJsonLoss, withLineBreaksOf } from './value.js';

interface EditorProps {
  readonly entry: Entry | undefined;
  /** Undefined for a new key. */
  readonly name: string | undefined;
  readonly suggestedKey: string;
  readonly isBusy: boolean;
  readonly onSave: (replacement: Replacement) => void;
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

export function Editor({ entry, name, suggestedKey, isBusy, onSave, onCancel }: EditorProps) {
  const isBinary = entry?.valueBase64 !== undefined;
  const form = useRef<HTMLFormElement>(null);
  /** A write that would replace JSON by something else, and waits for a second click. */
  const [held, setHeld] = useState<{ readonly error: string; readonly save: () => void }>();
  useEffect(() => form.current?.querySelector<HTMLElement>('input, textarea')?.focus(), []);
  const submit = submitTo((field) => {
    // Forms send CRLF, whatever was entered.
    const text = (fieldName: string): string => field(fieldName).replace(/\r\n/g, '\n');
    const value = withLineBreaksOf(entry?.value ?? '', text('value'));
    const save = (): void =>
      onSave({ key: name ?? text('key'), value, ...calculateExpiry(entry, text('seconds')) });
    const error = findJsonLoss(entry?.value, value);
    if (error === undefined) save();
    else setHeld({ error, save });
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
      {held && (
        <p class="notice" role="alert">
          <strong>Not saved: the stored value is JSON, and this text is not.</strong> {held.error}
        </p>
      )}
      <p class="buttons">
        <button type="submit" disabled={isBusy}>
          Save
        </button>
        <button type="button" onClick={cancel}>
          Cancel
        </button>
        {held && (
          <button type="button" class="danger" disabled={isBusy} onClick={held.save}>
            Replace the JSON anyway
          </button>
        )}
      </p>
    </form>
  );
}
