/** `GET /locks`: who holds each lock, and who waits for it. */

import { isUtf8 } from 'node:buffer';
import { LOCKS_LIMIT_MAX } from '../../../../api/inspection/locks.js';
import type { LockId } from '../../../../store/queries.js';
import { badField } from '../../errors.js';
import { params } from '../../schema/requests.js';
import { route } from '../route.js';

export const locksRoute = route('locks', {
  details: "Finds the locks of the SDK, and the locks and elections that follow etcd's recipe.",
  query: params.locks,
  answers: 'LocksAnswer',
  async answer(ctx, { prefix = '', limit = LOCKS_LIMIT_MAX, cursor = '' }) {
    const after = cursor === '' ? undefined : decodeCursor(cursor);
    const { locks, next, isComplete } = await ctx.state.service.lockPage({ prefix, limit, after });
    return { locks, cursor: next === undefined ? null : encodeCursor(next), complete: isComplete };
  },
});

/** A cursor as text: the kind and the name of the last lock of its page. */
const CURSOR = /^(sdk|etcd) (.*)$/su;

function encodeCursor({ kind, name }: LockId): string {
  return Buffer.from(`${kind} ${name}`).toString('base64url');
}

function decodeCursor(cursor: string): LockId {
  const bytes = Buffer.from(cursor, 'base64url');
  const [, kind, name] = (isUtf8(bytes) ? CURSOR.exec(bytes.toString()) : null) ?? [];
  if (name === undefined) throw badField('cursor', 'must be a cursor from a previous page of locks');
  return { kind: kind === 'sdk' ? 'sdk' : 'etcd', name };
}
