/** `GET /locks`: who holds each lock, and who waits for it. */

import { isUtf8 } from 'node:buffer';
import {
  LOCKS_LIMIT_MAX,
  LOCK_WAITERS_MAX,
  type LockContender,
  type LockSummary,
} from '../../../../api/inspection/locks.js';
import { OPERATIONS } from '../../../../api/operations/table.js';
import type { KeyWatches } from '../../../observability/watch-report.js';
import type { LockId } from '../../../../store/queries.js';
import type { Caller } from '../../../service/service.js';
import { badField } from '../../errors.js';
import { hasRights } from '../../../access/principal.js';
import { params } from '../../schema/requests.js';
import { route } from '../route.js';

export const locksRoute = route('locks', {
  details: "Finds the locks of the SDK, and the locks and elections that follow etcd's recipe.",
  query: params.locks,
  answers: 'LocksAnswer',
  async answer(ctx, { prefix = '', limit = LOCKS_LIMIT_MAX, cursor = '' }, { observer }) {
    const { service, principal } = ctx.state;
    const after = cursor === '' ? undefined : decodeCursor(cursor);
    const { locks, next, isComplete } = await service.lockPage({ prefix, limit, after });
    // A waiter of the SDK that can't use the queue only watches the key, on any node.
    const keys = locks.filter(hasNoQueue).map(({ name }) => name);
    const { watched, ...missing } = await observer.keyWatches(keys);
    const namesWaiters = principal === undefined || hasRights(principal, OPERATIONS.clusterWatches.rights);
    return {
      locks: locks.map((lock) => (hasNoQueue(lock) ? addWaiters(lock, watched, namesWaiters) : lock)),
      cursor: next === undefined ? null : encodeCursor(next),
      complete: isComplete,
      ...missing,
    };
  },
});

function hasNoQueue({ kind, waiterCount }: LockSummary): boolean {
  return kind === 'sdk' && waiterCount === 0;
}

function addWaiters(lock: LockSummary, watched: readonly KeyWatches[], namesWaiters: boolean): LockSummary {
  const ofLock = watched.filter(({ key }) => key === lock.name);
  const callers = namesWaiters ? ofLock.flatMap((ofNode) => ofNode.callers) : [];
  return {
    ...lock,
    waiters: callers.slice(0, LOCK_WAITERS_MAX).map(describeWaiter),
    waiterCount: ofLock.reduce((sum, { watches }) => sum + watches, 0),
  };
}

function describeWaiter({ client, remote }: Caller): LockContender {
  return { ...(client !== undefined && { name: client }), ...(remote !== undefined && { address: remote }) };
}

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
