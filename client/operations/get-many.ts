/** `getMany`: read-only transactions, of which the first sets the revision for the others. */

import { PIPELINE_TXN_READS_MAX, TXN_OPS_MAX } from '../../api/limits.js';
import { createOperation, type Operation } from '../calls/operation.js';
import { pipelineJson } from '../calls/pipelined.js';
import { TimeLimit } from '../calls/time-limit.js';
import { codecs } from '../codec.js';
import type { Namespace } from '../namespace.js';
import type { ReadOptions } from '../options.js';
import { checkOptions } from '../settings.js';
import { stringField, type ResponseBody } from '../transport/response.js';
import type { KVEntry } from '../types.js';
import { checkKeys, checkRevision, decodeValue, entryOf, fullKey } from './encoding.js';
import { entryIfFound, getOperation, isFound, readKey } from './keys.js';

/** The entries of the first keys that were asked for. */
interface Part {
  readonly entries: (KVEntry<Uint8Array> | undefined)[];
  readonly revision: string;
  readonly origin: string;
}

export async function getMany<V>(
  namespace: Namespace<V>,
  keys: readonly string[],
  options: ReadOptions,
): Promise<(V | undefined)[]> {
  checkKeys(keys);
  const [only] = keys;
  if (only !== undefined && keys.length === 1) {
    const read = (body: ResponseBody) => [entryIfFound(namespace, body)?.value];
    return readKey(namespace, 'getMany', only, options, read, 'batch');
  }
  checkOptions('read', options);
  checkRevision(options.revision, 'revision');
  const all = Array.from(keys, (key) => fullKey(namespace.prefix, key));
  if (all.length === 0) return [];
  namespace.refuseInCallback('getMany', options);
  const { timeoutMs, isDefault } = namespace.limitsFor(options, undefined);
  const limit = new TimeLimit(namespace.context, timeoutMs, isDefault);
  // Only the first read is ordered among the client's calls, so it names all the keys.
  const claims = all.map((key) => ({ access: 'read', key }) as const);
  const raw = namespace.withCodec(codecs.bytes);
  const first = createRead(raw, all.slice(0, TXN_OPS_MAX), options, { claims });
  const { entries, revision, origin } = await namespace.call(first, options);
  const size = entries.length;
  const pinned = size < all.length ? raw.pinned({ cluster: namespace.cluster }) : raw;
  while (entries.length < all.length) {
    const next = all.slice(entries.length, entries.length + size);
    const read = createRead(pinned, next, { ...options, revision }, { preferred: origin });
    const part = await pinned.call(read, limit.takeCallOptions(options.signal));
    // A past revision still has the keys that have expired since, unless they were renewed.
    const dropIfExpired = async (entry: KVEntry<Uint8Array> | undefined) => {
      if (entry?.ttlMs !== 0 || options.revision !== undefined) return entry;
      const has = getOperation(pinned, entry.key, options, isFound, 'in-slot');
      return (await pinned.call(has, limit.takeCallOptions(options.signal))) ? entry : undefined;
    };
    entries.push(...(await Promise.all(part.entries.map(dropIfExpired))));
  }
  return entries.map((entry) => entry && decodeValue(namespace.codec, entry.key, entry.value));
}

function createRead(
  namespace: Namespace<Uint8Array>,
  keys: readonly string[],
  options: ReadOptions,
  traits: Pick<Operation<unknown>, 'claims' | 'preferred'>,
): Operation<Part> {
  const query = { consistency: namespace.consistencyFor(options), revision: options.revision };
  const ops = keys.map((key) => ({ op: 'get', key }));
  const operation = createOperation('txn', { body: { ops }, query, ...traits }, (body, origin) => {
    const { results } = body;
    if (!Array.isArray(results) || results.length !== ops.length) throw new Error('the results are missing');
    const entries = results.map((result) => (result === null ? undefined : entryOf(namespace, result)));
    return { entries, revision: stringField(body, 'revision'), origin };
  });
  operation.shrink = () => ops.length > 1 && ops.splice(ops.length >> 1).length > 0;
  if (query.revision !== undefined || keys.length > PIPELINE_TXN_READS_MAX) return operation;
  const json = () => JSON.stringify({ op: 'txn', ops });
  const length = keys.reduce((sum, key) => sum + key.length, 0);
  operation.pipelined = pipelineJson('txn', keys, length, query.consistency, json);
  return operation;
}
