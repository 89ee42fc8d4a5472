/**
 * `getAndDelete`: reads a key, and deletes it on condition that it is unchanged. Unlike a
 * transaction that returns the value, both calls share requests, and take a value of any size. The
 * client also has the value before it is deleted.
 */

import { KeyOrderSlot } from '../calls/ordering/key-order-slot.js';
import { ConflictError, createError, KVError, messageOf } from '../errors.js';
import type { Namespace } from '../namespace.js';
import type { CallOptions } from '../options.js';
import { checkOptions } from '../settings.js';
import { type ResponseBody, stringField } from '../transport/response.js';
import { bytesOf, decodeValue, fullKey } from './encoding.js';
import { deleteOperation, getOperation, isFound } from './keys.js';
import { readRecords } from './queues/encoding.js';

export async function getAndDelete<V>(
  namespace: Namespace<V>,
  key: string,
  options: CallOptions = {},
): Promise<V | undefined> {
  checkOptions('plain', options);
  const slot = new KeyOrderSlot(
    namespace.context,
    fullKey(namespace.prefix, key),
    namespace.limitsFor(options, key),
  );
  let bytes: Uint8Array | undefined;
  try {
    await slot.begin();
    bytes = await takeInSlot(namespace.pinned(), slot, key, options);
    slot.recordAnswer();
  } finally {
    slot.end();
  }
  try {
    return bytes && decodeValue(namespace.codec, key, bytes);
  } catch (error) {
    const message = `${messageOf(error)}; the key has been deleted`;
    const { cause } = error as Error;
    throw createError({ code: 'bad-response', message, key, outcome: 'unknown', cause });
  }
}

async function takeInSlot(
  namespace: Namespace<unknown>,
  slot: KeyOrderSlot,
  key: string,
  { signal }: CallOptions,
): Promise<Uint8Array | undefined> {
  const { settings } = namespace;
  const sending = settings.autoPipeline ? 'in-slot' : 'at-once';
  const limit = slot.startTimeLimit();
  const limits = () => limit.takeCallOptions(signal);
  const read = (body: ResponseBody) =>
    isFound(body) ? { bytes: bytesOf(body), ifRevision: stringField(body, 'revision') } : undefined;
  for (;;) {
    const get = getOperation(namespace, key, { consistency: 'linearizable' }, read, sending);
    const found = await namespace.call(get, limits());
    slot.recordAnswer();
    if (found === undefined) return undefined;
    try {
      const remove = deleteOperation(namespace, key, { ifRevision: found.ifRevision }, sending);
      return (await namespace.call(remove, limits())) ? found.bytes : undefined;
    } catch (error) {
      if (!(error instanceof ConflictError) || error.code !== 'revision-mismatch') throw error;
      // Another caller has got the value, or it has expired.
      if (error.currentRevision === null) return undefined;
    }
    try {
      return await takeAtOnce(namespace, key, limits());
    } catch (error) {
      if (!(error instanceof KVError) || error.code !== 'too-large') throw error;
    }
    if (limit.leftMs() > 0) continue;
    const message = `${JSON.stringify(key)} was changed by another writer during every attempt to get and delete it`;
    throw createError({ code: 'revision-mismatch', message, key, retryable: true });
  }
}

/** For a key that others keep writing, such as a counter, where a condition might never hold. */
function takeAtOnce(
  namespace: Namespace<unknown>,
  key: string,
  limits: CallOptions,
): Promise<Uint8Array | undefined> {
  const body = { compares: [], then: [{ op: 'delete', key: namespace.prefix + key, previous: true }] };
  const read = (response: ResponseBody) => {
    const [result = {}] = readRecords<ResponseBody>(response, 'results');
    const [entry] = readRecords<ResponseBody>(result, 'entries');
    return entry && bytesOf(entry);
  };
  return namespace.request('txn', { body }, read, limits);
}
