/** Warns of a prefix such as `shop/*`, whose author has taken the star for a wildcard. */

import { escapeKey } from './escapes.js';

function explainWildcard(prefix: string): string | undefined {
  if (!prefix.includes('*')) return undefined;
  const meant = escapeKey(prefix.replace(/\*+$/, ''));
  let remedy = `You probably meant the prefix ${meant}, without the *.`;
  if (meant === '') remedy = 'The empty prefix covers every key.';
  else if (meant.includes('*')) remedy = 'Enter each prefix in full.';
  return `The * in ${escapeKey(prefix)} is not a wildcard, and matches only a * in a key. ${remedy}`;
}

export function WildcardNotice({ prefix }: { readonly prefix: string }) {
  const text = explainWildcard(prefix);
  return text === undefined ? null : <p class="notice">{text}</p>;
}

/** True if the prefix does not end in a star, or the user wants it so. */
export function confirmPrefix(prefix: string): boolean {
  const text = explainWildcard(prefix);
  return text === undefined || confirm(`${text} Keep the * anyway?`);
}
