/** Converts keys to rows; keys with a further slash are in a folder. */

import type { ListEntry } from '../../../api/types.js';

export type Row =
  | { readonly kind: 'folder'; readonly prefix: string; readonly name: string }
  | {
      readonly kind: 'key';
      readonly key: string;
      readonly name: string;
      readonly revision: string;
      readonly ttlMs: number | undefined;
    };

/** The first key after the folder `prefix`: "0" follows "/". */
const keyAfter = (prefix: string): string => `${prefix.slice(0, -1)}0`;

/** The rows up to the first folder, after which the next request continues. */
export function rowsOf(
  entries: readonly ListEntry[],
  prefix: string,
): { readonly added: readonly Row[]; readonly next: string | undefined } {
  const added: Row[] = [];
  for (const { key, revision, ttlMs } of entries) {
    const rest = key.slice(prefix.length);
    const slash = rest.indexOf('/');
    if (slash < 0) {
      added.push({ kind: 'key', key, name: rest, revision, ttlMs });
      continue;
    }
    const folder = `${prefix}${rest.slice(0, slash + 1)}`;
    added.push({ kind: 'folder', prefix: folder, name: rest.slice(0, slash + 1) });
    return { added, next: keyAfter(folder) };
  }
  return { added, next: undefined };
}
