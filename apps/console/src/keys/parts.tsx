/** What the pages about keys, locks, leases, quotas and watches share. */

import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import { count } from '../format.js';
import { linkTo } from '../hooks.js';
import { splitEscapes } from './escapes.js';
import { findFolder, readSeparator } from './list/separator.js';
import { looksSecret } from './secrets.js';
import './keys.css';

/** Beyond this many parts, escape sequences get no elements of their own. */
const PARTS_MAX = 2_000;

export const plural = (number: number, noun: string): string =>
  `${count(number)} ${noun}${number === 1 ? '' : 's'}`;

/** A key or a value, with escape sequences for what would be invisible. */
export function Escaped({ text, isValue }: { readonly text: string; readonly isValue?: boolean }) {
  const parts = splitEscapes(text, isValue);
  return (
    <bdi dir="ltr">
      {parts.length > PARTS_MAX
        ? parts.join('')
        : parts.map((part, at) =>
            at % 2 === 0 ? (
              part
            ) : (
              <span key={at} class="escape">
                {part}
              </span>
            ),
          )}
    </bdi>
  );
}

interface ConcealedProps {
  readonly name: string;
  /** Undefined for a binary value. */
  readonly text: string | undefined;
  readonly children: ComponentChildren;
}

/** Shows a value that looks like a secret only on request. */
export function Concealed({ name, text = '', children }: ConcealedProps) {
  const [isRevealed, setRevealed] = useState(false);
  if (isRevealed || !looksSecret(name, text)) return <>{children}</>;
  return (
    <span class="concealed">
      <span title="Hidden, because it looks like a secret">••••••••</span>{' '}
      <button type="button" class="inline" onClick={() => setRevealed(true)}>
        Reveal
      </button>
    </span>
  );
}

/** Opens the key in its folder. */
export function KeyLink({ name, text = name }: { readonly name: string; readonly text?: string }) {
  return (
    <a href={linkTo('keys', { prefix: findFolder(name, readSeparator()), key: name })}>
      <Escaped text={text} />
    </a>
  );
}

export function PrefixLink({ prefix }: { readonly prefix: string }) {
  return <a href={linkTo('keys', { prefix })}>{prefix === '' ? 'every key' : <Escaped text={prefix} />}</a>;
}

/** Stands in for a list until its first answer. */
export function Loading({ what }: { readonly what: string }) {
  return (
    <p class="empty loading" role="status">
      Loading the {what} …
    </p>
  );
}
