/** The rows of a list: the folders and the keys that are directly below a prefix. */

import type { PreviewEntry, PreviewListResponse } from '../../../../../api/inspection/previews.js';
import type { Folder } from '../../../../../api/types.js';

export interface FolderRow extends Folder {
  readonly kind: 'folder';
}

export type Row = FolderRow | (PreviewEntry & { readonly kind: 'key' });

/** The whole key of a row, or the prefix of its folder. */
export const pathOf = (row: Row): string => (row.kind === 'folder' ? row.prefix : row.key);

/** Adds a page to the rows of earlier ones. Folders come first, as in a file manager. */
export function toRows(
  { entries, folders = [] }: PreviewListResponse,
  earlier: readonly Row[] = [],
): readonly Row[] {
  const earlierFolders = earlier.filter(({ kind }) => kind === 'folder');
  // A folder that has got further keys since the previous page comes again.
  const known = new Set(earlierFolders.map(pathOf));
  return [
    ...earlierFolders,
    ...folders
      .filter(({ prefix }) => !known.has(prefix))
      .map((folder): Row => ({ kind: 'folder', ...folder })),
    ...earlier.filter(({ kind }) => kind === 'key'),
    ...entries.map((entry): Row => ({ kind: 'key', ...entry })),
  ];
}

/** The bytes of keys and values, as folders and quotas count them. */
export function sizeOf(row: Row): number {
  return row.kind === 'folder' ? row.bytes : new TextEncoder().encode(row.key).length + row.valueBytes;
}
