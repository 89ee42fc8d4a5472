/** Components that are shared by several pages. */

import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useMemo, useState } from 'preact/hooks';
import type { ApiError } from './api.js';
import { dateTime } from './format.js';
import type { Action } from './hooks.js';

export function Alert({ error }: { readonly error: Pick<Error, 'message'> | undefined }) {
  if (error === undefined) return null;
  return (
    <p class="error" role="alert">
      {error.message}
    </p>
  );
}

/** The error of a polled request. An unreachable node is already reported at the top. */
export function PolledAlert({ error }: { readonly error: ApiError | undefined }) {
  return <Alert error={error?.code === 'unreachable' ? undefined : error} />;
}

/**
 * The first click of a double-click may move another button under the pointer, such as the next
 * row's, so no button takes the second click.
 */
export function ignoreRepeatedClick(event: MouseEvent): void {
  if (event.detail < 2 || !(event.target instanceof Element) || !event.target.closest('button')) return;
  event.preventDefault();
  event.stopPropagation();
}

interface ActionButtonProps extends Omit<JSX.IntrinsicElements['button'], 'action'> {
  readonly action: Action;
  readonly work: () => Promise<string>;
  /** The user has to confirm this first. A row's button must name the row here, since rows move. */
  readonly question?: string;
}

export function ActionButton({ action, work, question, ...button }: ActionButtonProps) {
  const start = (): void => {
    if (question === undefined || confirm(question)) action.run(work);
  };
  return <button type="button" disabled={action.isBusy} onClick={start} {...button} />;
}

const COPIED_MS = 2_000;

export function CopyButton({ text, label = 'Copy' }: { readonly text: string; readonly label?: string }) {
  const [outcome, setOutcome] = useState<string>();
  useEffect(() => {
    if (outcome === undefined) return undefined;
    const timer = setTimeout(() => setOutcome(undefined), COPIED_MS);
    return () => clearTimeout(timer);
  }, [outcome]);
  const copy = (): void =>
    void copyText(text).then(
      () => setOutcome('Copied'),
      () => setOutcome('The browser blocked copying'),
    );
  return (
    <button type="button" aria-live="polite" onClick={copy}>
      {outcome ?? label}
    </button>
  );
}

/** Browsers offer `navigator.clipboard` only over HTTPS and on localhost. */
async function copyText(text: string): Promise<void> {
  if (isSecureContext) return navigator.clipboard.writeText(text);
  const fill = (event: ClipboardEvent): void => {
    event.clipboardData?.setData('text/plain', text);
    event.preventDefault();
  };
  document.addEventListener('copy', fill);
  // eslint-disable-next-line @typescript-eslint/no-deprecated -- Plain HTTP has no other way.
  const isCopied = document.execCommand('copy');
  document.removeEventListener('copy', fill);
  if (!isCopied) throw new Error('the browser blocked copying');
}

/** When a key expires, computed once per revision. */
export function Expiry({ ttlMs, revision }: { readonly ttlMs: number; readonly revision: string }) {
  const time = useMemo(() => new Date(Date.now() + ttlMs).toISOString(), [revision]);
  return <time dateTime={time}>expires {dateTime(time)}</time>;
}

export function Table({
  head,
  children,
}: {
  readonly head: readonly string[];
  readonly children: ComponentChildren;
}) {
  return (
    <div class="scroll">
      <table class="names">
        <thead>
          <tr>
            {head.map((name) => (
              <th key={name}>{name}</th>
            ))}
          </tr>
        </thead>
        <tbody>{children}</tbody>
      </table>
    </div>
  );
}

/** Returns the value of a form's field. */
export type FieldReader = (name: string) => string;

/** Creates the `onSubmit` handler of a form that the page handles itself. */
export function submitTo(handle: (field: FieldReader, form: HTMLFormElement) => void) {
  return (event: SubmitEvent & { readonly currentTarget: HTMLFormElement }): void => {
    event.preventDefault();
    const data = new FormData(event.currentTarget, event.submitter);
    handle((name) => data.get(name) as string, event.currentTarget);
  };
}

export function Field({ label, ...input }: { readonly label: string } & JSX.IntrinsicElements['input']) {
  return (
    <label>
      {label}
      <input autocomplete="off" spellcheck={false} {...input} />
    </label>
  );
}
