import type { KVClient } from '../client.js';
import { invalidArgument } from '../errors.js';
import type { NamespaceOptions } from '../options.js';
import { FOR_ADAPTER } from '../internals.js';

/** A `KVClient` with any codec, from either package. */
export type AnyClient = Readonly<Record<'namespace' | 'atomic', unknown>>;

/** Not by `instanceof`, since the client of an embedded node comes from another copy of the SDK. */
export function isClient(kv: unknown): kv is AnyClient {
  return typeof kv === 'object' && kv !== null && 'namespace' in kv && 'atomic' in kv;
}

export function checkClient(kv: unknown): void {
  if (!isClient(kv))
    throw invalidArgument('kv', 'the first argument must be a KVClient, such as the kv of an embedded node');
}

/** The namespace of an adapter, whose prefix may end in any character. */
export function openNamespace<V>(kv: AnyClient, prefix: string, options: NamespaceOptions<V>): KVClient<V> {
  // Without a prefix, an adapter would overwrite or clear the other keys of its client.
  if (prefix === '') throw invalidArgument('prefix', 'prefix must not be empty');
  const all = { allowOverlap: true, [FOR_ADAPTER]: true, ...options };
  return (kv as KVClient).namespace(prefix, all);
}
