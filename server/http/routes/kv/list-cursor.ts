/** The cursor of a listing: its revision, its direction, its page's last key, and its range. */

import { isUtf8 } from 'node:buffer';
import { keyError } from '../../../../api/limits.js';
import type { ListQuery } from '../../../../store/queries.js';
import { intersection } from '../../../access/key-rights.js';
import { badField } from '../../errors.js';

type Range = Pick<ListQuery, 'prefix' | 'start' | 'end' | 'reverse'>;

const CURSOR = /^([1-9]\d{0,15})?([<>])(.+)$/su;

/**
 * The end of a cursor with a range: the length of the key without its last character, that
 * character, the length of the prefix, and the length of the bound that precedes this text.
 */
const RANGE = /\0range (\d{1,4}) (.) (\d{1,4}) (\d{1,4})$/su;

export function encodeCursor(
  revision: number,
  { prefix = '', start, end, reverse }: Range,
  key: string,
): string {
  // The key has already passed the other bound.
  const bound = (reverse ? start : end) ?? '';
  const last = Array.from(key.slice(-2)).at(-1) ?? '';
  const range = `${bound}\0range ${key.length - last.length} ${last} ${prefix.length} ${bound.length}`;
  const text = prefix + bound === '' ? key : key + range;
  return Buffer.from(`${revision}${reverse ? '<' : '>'}${text}`).toString('base64url');
}

/** Where the listing continues, within both the request's range and the cursor's. */
export function decodeCursor(
  cursor: string,
  request: Range,
): Range & Pick<ListQuery, 'after' | 'preferredRevision'> {
  const { prefix: wanted = '', reverse } = request;
  const bytes = Buffer.from(cursor, 'base64url');
  const isIntact = bytes.toString('base64url') === cursor && isUtf8(bytes);
  const [, revision, direction, text = ''] = (isIntact ? CURSOR.exec(bytes.toString()) : null) ?? [];
  const { after, prefix, bound } = splitRange(text);
  if (keyError(after) !== undefined || !prefix.isWellFormed() || bound?.isWellFormed() === false)
    throw badField('cursor', 'must be a cursor from a previous listing');
  if ((direction === '<') !== reverse)
    throw badField(
      'cursor',
      'belongs to a listing in the opposite direction; keep reverse the same on every page',
    );
  if (!prefix.startsWith(wanted) && !wanted.startsWith(prefix))
    throw badField('cursor', 'belongs to a listing of another prefix; keep prefix the same on every page');
  return {
    ...intersection(request, reverse ? { start: bound } : { end: bound }),
    prefix: prefix.length > wanted.length ? prefix : wanted,
    reverse,
    after,
    preferredRevision: revision === undefined ? undefined : Number(revision),
  };
}

function splitRange(text: string): { after: string; prefix: string; bound?: string | undefined } {
  const match = RANGE.exec(text);
  if (match === null) return { after: text, prefix: '' };
  const [, stemLength, last = '', prefixLength, boundLength] = match;
  const after = text.slice(0, Number(stemLength)) + last;
  const bound = text.slice(match.index - Number(boundLength), match.index);
  return { after, prefix: after.slice(0, Number(prefixLength)), bound: bound === '' ? undefined : bound };
}
