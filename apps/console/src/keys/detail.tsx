import { useEffect, useRef, useState } from 'preact/hooks';
import type { GetResponse, WireValue } from '../../../../api/types.js';
import { linkTo, useAction, usePolled } from '../hooks.js';
import { ActionButton, Expiry, PolledAlert } from '../components.js';
import { useRights } from '../rights.js';
import { Editor } from './editor.js';
import { deleteEntry, type Entry, readEntry, keepExpiry, replaceEntry, type Replacement } from './entry.js';
import { escapeKey } from './escapes.js';
import { Escaped, Loading } from './parts.js';
import { ValueBlock } from './value-block.js';
import { Versions } from './versions/versions.js';

interface DetailProps {
  /** Undefined for a new key. */
  readonly name: string | undefined;
  readonly suggestedKey: string;
  readonly onSaved: (name: string) => void;
  readonly onDeleted: () => void;
}

const POLL_MS = 2_000;
const USER_EVENTS = ['pointerdown', 'wheel', 'keydown'];

/** An edit in progress, with the entry as it was when the edit began. */
interface Draft {
  /** Undefined if the key was missing. */
  readonly entry: Entry | undefined;
}

/** Shows and edits one key. */
export function Detail({ name, suggestedKey, onSaved, onDeleted }: DetailProps) {
  const polled = usePolled(
    async (signal) => (name === undefined ? undefined : readEntry(name, signal)),
    POLL_MS,
  );
  const { value: found, error, refresh } = polled;
  const [draft, setDraft] = useState<Draft | undefined>(
    name === undefined ? { entry: undefined } : undefined,
  );
  const { mayWrite } = useRights();
  const action = useAction();
  const { section, button } = useFocus(name, draft !== undefined);
  const entry = found === 'missing' ? undefined : found;
  const isChanged =
    draft !== undefined && found !== undefined && !action.isBusy && entry?.revision !== draft.entry?.revision;
  const offersWrites = name !== undefined && found !== undefined && draft === undefined && mayWrite(name);
  const edit = (): void => {
    action.clear();
    setDraft({ entry });
  };
  const save = async (seen: Entry | undefined, replacement: Replacement): Promise<string> => {
    await replaceEntry(seen, replacement).finally(refresh);
    setDraft(undefined);
    onSaved(replacement.key);
    return 'Saved.';
  };
  const restore = offersWrites
    ? (value: WireValue, wasExpiring: boolean) =>
        save(entry, { key: name, ...value, ...(wasExpiring ? keepExpiry(entry) : { isPermanent: true }) })
    : undefined;
  const remove = async (seen: Entry): Promise<string> => {
    await deleteEntry(seen);
    onDeleted();
    return 'Deleted.';
  };
  return (
    <section class="detail" aria-label="Key" ref={section}>
      <h2>{name === undefined ? 'New key' : <Escaped text={name} />}</h2>
      {name !== undefined && found === undefined && error === undefined && <Loading what="value" />}
      {found === 'missing' && <p class="muted">This key does not exist.</p>}
      <PolledAlert error={error} />
      {entry !== undefined && (draft === undefined || isChanged) && <Value entry={entry} />}
      {draft !== undefined && (
        <Editor
          entry={draft.entry}
          conflict={isChanged ? { current: entry } : undefined}
          name={name}
          suggestedKey={suggestedKey}
          isBusy={action.isBusy}
          onCancel={() => (name === undefined ? onDeleted() : setDraft(undefined))}
          onSave={(seen, replacement) => action.run(() => save(seen, replacement))}
        />
      )}
      {offersWrites && (
        <p class="buttons">
          <button type="button" ref={button} onClick={edit}>
            {entry === undefined ? 'Write' : 'Change'}
          </button>
          {entry && (
            <ActionButton
              class="danger"
              action={action}
              question={`Delete ${escapeKey(name)}?`}
              work={() => remove(entry)}
            >
              Delete
            </ActionButton>
          )}
        </p>
      )}
      {name !== undefined && found !== undefined && (
        <Versions name={name} current={entry} action={action} onRestore={restore} />
      )}
    </section>
  );
}

/** Scrolls the section into view, and refocuses the button after an edit. */
function useFocus(name: string | undefined, isEditing: boolean) {
  const section = useRef<HTMLElement>(null);
  const button = useRef<HTMLButtonElement>(null);
  const wasEditing = useRef(false);
  useEffect(() => (section.current === null ? undefined : keepInView(section.current)), [name]);
  useEffect(() => {
    if (wasEditing.current) button.current?.focus();
    wasEditing.current = isEditing;
  }, [isEditing]);
  return { section, button };
}

/**
 * On a narrow screen, the section lies below lists that push it away as they load. The view follows
 * it until the user acts, or until the returned function is called.
 */
function keepInView(section: HTMLElement): () => void {
  const scroll = (): void => section.scrollIntoView({ block: 'nearest' });
  const observer = new ResizeObserver(() => {
    if (section.offsetLeft === section.parentElement?.offsetLeft) scroll();
  });
  const stop = (): void => {
    observer.disconnect();
    for (const type of USER_EVENTS) removeEventListener(type, stop);
  };
  for (const type of USER_EVENTS) addEventListener(type, stop);
  observer.observe(document.body);
  scroll();
  return stop;
}

function Value({ entry }: { readonly entry: GetResponse }) {
  return (
    <ValueBlock name={entry.key} value={entry}>
      , revision {entry.revision}
      {entry.lease !== undefined && (
        <>
          , <a href={linkTo('leases', { id: entry.lease })}>lease {entry.lease}</a>
        </>
      )}
      {entry.ttlMs !== undefined && (
        <>
          , <Expiry ttlMs={entry.ttlMs} revision={entry.revision} />
        </>
      )}
    </ValueBlock>
  );
}
