/** `GET /kv`: a page of a listing, with its folders, or a count. */

import { isUtf8 } from 'node:buffer';
import { LIST_LIMIT_MAX, keyError } from '../../../../api/limits.js';
import { HEADERS, type ListResponse } from '../../../../api/types.js';
import type { ListQuery } from '../../../../store/queries.js';
import { digestReadable } from '../../../access/principal.js';
import { answerBody, answerValues, wireEntry, wireMetadata } from '../../answer.js';
import { badField } from '../../errors.js';
import { params } from '../../schema/requests.js';
import { timeSlicedIfLarge, isLarge } from '../../time-slices.js';
import { previewEntries } from '../inspection/previews.js';
import { disconnectSignal } from '../request.js';
import { route } from '../route.js';

/** A page ends early at this size, since it is held in memory several times until it is sent. */
export const PAGE_BYTES_MAX = 1024 * 1024;

export const listRoute = route('list', {
  details:
    "A cursor continues at its page's revision or, if that was compacted, at the current revision. " +
    'With the revision parameter, every page is read at that revision or fails.',
  query: params.list,
  answers: 'ListAnswer',
  async answer(
    ctx,
    { consistency, cursor = '', revision: at, verbose, countOnly, previewBytes, latest, ...bounds },
  ) {
    const { limit = LIST_LIMIT_MAX, reverse = false, keysOnly = false, end, delimiter } = bounds;
    if (countOnly === true && delimiter !== undefined)
      throw badField('delimiter', "can't be combined with countOnly; each folder already includes its count");
    if (bounds.countMax !== undefined && delimiter === undefined)
      throw badField('countMax', 'only limits folder counts, so it requires a delimiter');
    if (bounds.offset !== undefined && (cursor !== '' || delimiter !== undefined))
      throw badField('offset', "can't be combined with cursor or delimiter; leave it out");
    if (keysOnly && previewBytes !== undefined)
      throw badField('previewBytes', "can't be combined with keysOnly; use only one of them");
    const query: ListQuery = {
      ...bounds,
      ...(cursor !== '' && decodeCursor(cursor, reverse)),
      ...(latest === true && { preferredRevision: undefined }),
      end: end === '' ? undefined : end,
      limit: countOnly === true ? 0 : limit,
      count: countOnly === true,
      reverse,
      keysOnly: keysOnly || previewBytes !== undefined,
      hasPreviews: previewBytes !== undefined,
      at: at === undefined ? undefined : { revision: at },
      bytesMax: PAGE_BYTES_MAX,
      signal: disconnectSignal(ctx),
    };
    const { entries, folders, count, more, lastKey, revision } = await ctx.state.service.list(
      query,
      consistency,
    );
    ctx.set(HEADERS.readable, digestReadable(ctx.state.permit?.principal));
    const previews =
      previewBytes === undefined
        ? undefined
        : await previewEntries(ctx.state.service, entries, previewBytes, verbose);
    const body = (): ListResponse => ({
      entries:
        previews ??
        entries.map((entry) =>
          keysOnly ? { key: entry.key, ...wireMetadata(entry, verbose) } : wireEntry(entry, verbose),
        ),
      ...(folders !== undefined && { folders }),
      ...(count !== undefined && { count }),
      cursor: more && lastKey !== undefined ? encodeCursor(revision, reverse, lastKey) : null,
      revision: String(revision),
    });
    const entryBytes = entries.reduce((sum, { key, value }) => sum + key.length + value.length, 0);
    const bytes = folders?.reduce((sum, { prefix }) => sum + prefix.length, entryBytes) ?? entryBytes;
    ctx.state.revision = revision;
    // Only a long value takes a page beyond what one step can serialize, which is much faster.
    if (entries.some(({ value }) => isLarge(value.length))) return answerValues(ctx, bytes, body);
    return answerBody(
      ctx,
      200,
      await timeSlicedIfLarge(bytes, () => Buffer.from(JSON.stringify(body())), ctx.state.timeSliced),
    );
  },
});

/** A cursor as text: its revision if it has one, its direction, and the last key of its page. */
const CURSOR = /^([1-9]\d{0,15})?([<>])(.+)$/su;

function encodeCursor(revision: number | undefined, reverse: boolean, key: string): string {
  return Buffer.from(`${revision ?? ''}${reverse ? '<' : '>'}${key}`).toString('base64url');
}

function decodeCursor(cursor: string, reverse: boolean): Pick<ListQuery, 'after' | 'preferredRevision'> {
  const bytes = Buffer.from(cursor, 'base64url');
  const isIntact = bytes.toString('base64url') === cursor && isUtf8(bytes);
  const [, revision, direction, after] = (isIntact ? CURSOR.exec(bytes.toString()) : null) ?? [];
  if (after === undefined || keyError(after) !== undefined)
    throw badField('cursor', 'must be a cursor from a previous listing');
  if ((direction === '<') !== reverse)
    throw badField(
      'cursor',
      'belongs to a listing in the opposite direction; keep reverse the same on every page',
    );
  return { after, preferredRevision: revision === undefined ? undefined : Number(revision) };
}
