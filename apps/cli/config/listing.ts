/** The keys of a prefix at one revision. */

import { ForbiddenError } from 'quorumkv-client';
import type { Context } from '../context.js';
import type { Value } from '../value.js';

/** What reading and committing need of the context. They print nothing. */
export type Caller = Pick<Context, 'client' | 'signal'>;

export interface KeyState {
  /** Absent if the value was erased. */
  readonly value?: Value;
  /** Absent for a value from a file. */
  readonly revision?: string;
  /** Whether the key has an expiry or a lease. */
  readonly isExpiring?: boolean;
  /** Known only for a key from a listing. */
  readonly isLeased?: boolean;
}

/** By full key. The state of a missing key is undefined. */
export type Keys = ReadonlyMap<string, KeyState | undefined>;

export interface Listing {
  readonly prefix: string;
  readonly revision: string;
  readonly keys: Keys;
}

/** Requires a separator at the end, since `config/prod` would also match `config/prod-eu/`. */
export function checkPrefix(prefix: string): void {
  if (!/[/:.]$/.test(prefix))
    throw new Error(`the prefix "${prefix}" must end in a slash, colon or dot, like config/prod/`);
}

/** @param at a past revision */
export async function readPrefix(
  { client, signal }: Caller,
  prefix: string,
  at?: string,
  consistency: Context['consistency'] = 'linearizable',
): Promise<Listing> {
  const keys = new Map<string, KeyState>();
  let first = at;
  for await (const page of client.listPages({ prefix, revision: at, verbose: true, consistency, signal })) {
    first ??= page.revision;
    if (at === undefined && page.revision !== first)
      throw new Error(`revision ${first} was compacted while ${prefix} was being read; try again`);
    for (const { key, value, revision, ttlMs, lease } of page.entries)
      keys.set(key, {
        value,
        revision,
        isExpiring: (ttlMs ?? lease) !== undefined,
        isLeased: lease !== undefined,
      });
  }
  return { prefix, revision: first ?? '0', keys };
}

/** A listing silently leaves out denied keys, but a transaction refuses their range. */
export async function requireAllKeys({ client, signal }: Caller, prefix: string): Promise<void> {
  await client.transaction({ then: [{ op: 'get', prefix, limit: 0 }] }, { signal });
}

/** Throws if the client may read only a part of the prefix. */
export async function readWholePrefix(caller: Caller, prefix: string): Promise<Listing> {
  await requireAllKeys(caller, prefix).catch((cause: unknown) => {
    if (!(cause instanceof ForbiddenError)) throw cause;
    throw new Error(
      `nothing was changed, because you don't have permission to read all of ${prefix}; use a ` +
        'narrower prefix, or a token with more rights',
      { cause },
    );
  });
  return readPrefix(caller, prefix);
}

export function isSame(one: KeyState | undefined, other: KeyState | undefined): boolean {
  if (one === undefined || other === undefined) return one === other;
  if (one.value === undefined || other.value === undefined) return one.revision === other.revision;
  const isEqual = Buffer.from(one.value).equals(Buffer.from(other.value));
  return isEqual && (one.isExpiring === true) === (other.isExpiring === true);
}
