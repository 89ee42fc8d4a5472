/** The keys that calls read and write, and which calls therefore have to wait for others. */

/**
 * - `write` waits for all earlier calls on its keys.
 * - `read` waits for earlier writes, and later writes wait for it.
 * - `append` waits like `read`, so transactions that add jobs to one queue don't wait for each
 *   other. Unlike a read, it may share a request with a later write.
 * - `follow` waits for earlier writes, but nothing waits for it. It is for calls that may take
 *   long, such as the count of a range, and for those that compete anyway, as for a lock.
 */
export type Access = 'write' | 'read' | 'append' | 'follow';

export interface OrderingKey {
  readonly access: Access;
  readonly key: string;
  /** True if this entry stands for all keys that begin with `key`. */
  readonly isPrefix?: boolean;
  /** The call waits only for earlier calls that name this very key, and for none with a prefix. */
  readonly passesPrefixes?: boolean;
}

/**
 * An ordering key that covers a range, and possibly more: the prefix that the range's keys share.
 */
export function orderByRange(
  access: Access,
  { prefix = '', start = '', end = '' }: Partial<Record<'prefix' | 'start' | 'end', string | undefined>>,
): OrderingKey {
  let shared = 0;
  while (shared < start.length && start[shared] === end[shared]) shared += 1;
  return { access, key: shared > prefix.length ? start.slice(0, shared) : prefix, isPrefix: true };
}

/**
 * Orders the calls on one lease, whatever their keys. If a user's key has the same name as this
 * synthetic key, its calls just wait longer.
 */
export function orderByLease(access: Access, id: string): OrderingKey {
  return { access, key: `\0lease ${id}`, passesPrefixes: true };
}

/** Whether a call with the `later` keys has to wait for a call with the `earlier` keys. */
export function mustWait(later: readonly OrderingKey[], earlier: readonly OrderingKey[]): boolean {
  for (const one of later)
    for (const other of earlier) {
      if (one.passesPrefixes === true && other.isPrefix === true) continue;
      if (other.access === 'follow') continue;
      const conflicts = other.access === 'write' || one.access === 'write';
      if (conflicts && (covers(one, other) || covers(other, one))) return true;
    }
  return false;
}

function covers({ key, isPrefix = false }: OrderingKey, other: OrderingKey): boolean {
  return isPrefix ? other.key.startsWith(key) : other.key === key;
}
