import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { TTL_MS_MAX } from '../../../../api/limits.js';
import type { WireValue } from '../../../../api/types.js';
import { Field, submitTo } from '../components.js';
import { count } from '../format.js';
import { confirmDiscard } from '../unsaved.js';
import { type Entry, keepExpiry, type KeyExpiry, type Replacement } from './entry.js';
import { escapeKey } from './escapes.js';
import {
  findJsonError,
  findJsonLoss,
  findJsonTypo,
  indentJson,
  losesLineBreaks,
  toWireValue,
  withLineBreaksOf,
} from './value.js';

export interface Conflict {
  /** Undefined if the key is gone. */
  readonly current: Entry | undefined;
  /** The key is gone, and so is the lease that it was on. */
  readonly hasLeaseEnded: boolean;
  /** The value of a save that got no response, and so may be the change. */
  readonly unanswered: WireValue | undefined;
}

interface EditorProps {
  /** The entry as it was when the edit began. */
  readonly entry: Entry | undefined;
  /** Set if the key has changed since. */
  readonly conflict: Conflict | undefined;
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
function calculateExpiry(entry: Entry | undefined, seconds: string, pauseTtl: true | undefined): KeyExpiry {
  if (seconds === formatSeconds(entry)) return keepExpiry(entry);
  return Number(seconds) > 0
    ? { ttlMs: Math.round(Number(seconds) * 1000), ...(pauseTtl && { pauseTtl }) }
    : {};
}

interface Objection {
  readonly reason: string;
  readonly detail: string;
  /** The label of the button that overrules it, if the user may. */
  readonly override?: string;
}

/** A write that waits for a second click. */
type Held = Objection & { readonly save: () => void };

const LINE_BREAKS: Objection = {
  reason: 'the stored value has line breaks that this editor cannot keep',
  detail: 'Saving turns every \\r\\n and \\r into \\n. To keep them, use kv set.',
  override: 'Save with \\n',
};

const BLANK_OVER_BINARY: Objection = {
  reason: 'the stored value is binary, and this text has only white space',
  detail: 'To keep the bytes, empty the field.',
  override: 'Replace the bytes anyway',
};

const LONG_EXPIRY: Objection = {
  reason: 'the expiry is too long',
  detail: `Enter at most ${count(TTL_MS_MAX / 1000)} seconds (100 years), or leave the field empty.`,
};

/** @param latest the entry that `text` replaces, which differs from `entry` during a conflict */
function listTextObjections(entry: Entry | undefined, latest: Entry | undefined, text: string): Objection[] {
  const json = findJsonObjection(latest?.value, text);
  // An empty field only keeps the stored value if the edit began with a binary value.
  const canKeep = entry?.valueBase64 !== undefined;
  return [
    ...(canKeep && /^\s+$/.test(text) ? [BLANK_OVER_BINARY] : []),
    ...(json ? [json] : []),
    ...(losesLineBreaks(entry?.value ?? '', text) ? [LINE_BREAKS] : []),
  ];
}

function describeKeptValue(conflict: Conflict | undefined): string {
  if (conflict === undefined) return 'The value is binary. It is kept';
  return conflict.current === undefined
    ? 'The value was binary. It is written again'
    : 'The newer value above is kept';
}

function findJsonObjection(stored: string | undefined, text: string): Objection | undefined {
  const loss = findJsonLoss(stored, text);
  if (loss !== undefined)
    return {
      reason: 'the stored value is JSON, but this text is not',
      detail: loss,
      override: 'Replace the JSON anyway',
    };
  const error = findJsonTypo(text);
  if (error === undefined) return undefined;
  return { reason: 'this text looks like JSON, but is invalid', detail: error, override: 'Store it as text' };
}

function describeConflict({ current, hasLeaseEnded, unanswered }: Conflict, lease = ''): string {
  if (hasLeaseEnded)
    return `Lease ${lease} has ended, so this key is gone. You can write it again without a lease.`;
  if (current === undefined) return 'This key was deleted or has expired while you were editing.';
  if (unanswered === undefined) return 'Another client saved the value above while you were editing.';
  return unanswered.value === current.value && unanswered.valueBase64 === current.valueBase64
    ? 'The key now has the value that you sent, although that save got no response.'
    : 'The key now has the value above. Your last save got no response, and may have come before it.';
}

export function Editor({ entry, conflict, name, suggestedKey, isBusy, onSave, onCancel }: EditorProps) {
  const valueBase64 = entry?.valueBase64;
  // The form shows the lease and the expiry that the key will have.
  const latest = conflict?.current ?? entry;
  const lease = conflict?.hasLeaseEnded === true ? undefined : latest?.lease;
  const form = useRef<HTMLFormElement>(null);
  const [held, setHeld] = useState<Held>();
  useEffect(() => form.current?.querySelector<HTMLElement>('input, textarea')?.focus(), []);
  const submit = submitTo((field) => {
    // Forms send CRLF, whatever was entered.
    const text = (fieldName: string): string => field(fieldName).replace(/\r\n/g, '\n');
    const value = withLineBreaksOf(entry?.value ?? '', text('value'));
    const isKept = value === '' && valueBase64 !== undefined;
    const kept = isKept ? toWireValue(latest?.value, latest?.valueBase64) : undefined;
    const seen = field('intent') === 'replace' ? conflict?.current : entry;
    const lifetime = {
      ...(lease !== undefined && { lease }),
      ...calculateExpiry(seen, text('seconds'), latest?.pauseTtl),
    };
    // The user overrules one objection after the other.
    const save = ([objection, ...others]: readonly Objection[]): void => {
      setHeld(objection && { ...objection, save: () => save(others) });
      if (objection === undefined)
        onSave(seen, { key: name ?? text('key'), ...(kept ?? { value }), ...lifetime });
    };
    if ((lifetime.ttlMs ?? 0) > TTL_MS_MAX) save([LONG_EXPIRY]);
    else save(isKept ? [] : listTextObjections(entry, latest, value));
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
      {valueBase64 !== undefined && (
        <p class="muted">{describeKeptValue(conflict)} unless you enter a text below.</p>
      )}
      <ValueField stored={entry?.value ?? ''} />
      <LifetimeField entry={latest} lease={lease} />
      {conflict && (
        <p class="notice" role="status">
          {describeConflict(conflict, entry?.lease)}
        </p>
      )}
      {held && (
        <p class="notice" role="alert">
          <strong>Not saved: {held.reason}.</strong> {held.detail}
        </p>
      )}
      <Buttons conflict={conflict} held={held} isBusy={isBusy} onCancel={cancel} />
    </form>
  );
}

type ButtonsProps = Pick<EditorProps, 'conflict' | 'isBusy' | 'onCancel'> & {
  readonly held: Held | undefined;
};

function Buttons({ conflict, held, isBusy, onCancel }: ButtonsProps) {
  const buttons = useRef<HTMLParagraphElement>(null);
  const hasLeaseEnded = conflict?.hasLeaseEnded === true;
  // A notice pushes the buttons down, just when the user has to choose among them.
  useLayoutEffect(() => {
    if (conflict ?? held) buttons.current?.scrollIntoView({ block: 'nearest' });
  }, [conflict === undefined, held]);
  return (
    <p class="buttons editor-buttons" ref={buttons}>
      <button type="submit" name="intent" value={hasLeaseEnded ? 'replace' : ''} disabled={isBusy}>
        {hasLeaseEnded ? 'Save without the lease' : 'Save'}
      </button>
      <button type="button" onClick={onCancel}>
        Cancel
      </button>
      {conflict && !hasLeaseEnded && (
        <button type="submit" class="danger" name="intent" value="replace">
          Replace it
        </button>
      )}
      {held?.override !== undefined && (
        <button type="button" class="danger" disabled={isBusy} onClick={held.save}>
          {held.override}
        </button>
      )}
    </p>
  );
}

function LifetimeField({
  entry,
  lease,
}: {
  readonly entry: Entry | undefined;
  readonly lease: string | undefined;
}) {
  return (
    <>
      {lease !== undefined && (
        <p class="muted">The key stays attached to lease {lease}, and is deleted when the lease ends.</p>
      )}
      {entry?.pauseTtl && (
        <p class="muted">The expiry pauses while the cluster is down, also after you save.</p>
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
