import { invalidArgument } from '../errors.js';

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

/** Without a prefix, an adapter would overwrite or clear the other keys of its client. */
export function checkPrefix(prefix: string): string {
  if (prefix === '') throw invalidArgument('prefix', 'prefix must not be empty');
  return prefix;
}
