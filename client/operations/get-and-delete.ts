/**
 * `getAndDelete`: reads a key, and deletes it on condition that it is unchanged. Unlike a
 * transaction that returns the value, both calls share requests, and take a value of any size. The
 * client also decodes the value before it is deleted, so a value that the codec rejects stays.
 */

import type { KeyOrderSlot } from '../calls/ordering/key-order-slot.js';
import { ConflictError, createError, KVError } from '../errors.js';
import { codecs } from '../codec.js';
import type { Namespace } from '../namespace.js';
import type { CallOptions } from '../options.js';
import { checkOptions } from '../settings.js';
import type { ResponseBody } from '../transport/response.js';
import type { KVEntry } from '../types.js';
import { decodeValue, entryOf } from './encoding.js';
import {
  deleteOperation,
  entryIfFound,
  getOperation,
  runInSlot,
  type Sending,
  setOperation,
} from './keys.js';
import { readRecords } from './queues/encoding.js';

export async function getAndDelete<V>(
  namespace: Namespace<V>,
  key: string,
  options: CallOptions = {},
): Promise<V | undefined> {
  checkOptions('plain', options);
  namespace.refuseInCallback('getAndDelete');
  return runInSlot(namespace, key, options, (...slot) =>
    takeInSlot(namespace.pinned(), ...slot, key, options),
  );
}

async function takeInSlot<V>(
  namespace: Namespace<V>,
  slot: KeyOrderSlot,
  sending: Sending,
  key: string,
  { signal }: CallOptions,
): Promise<V | undefined> {
  const raw = namespace.withCodec(codecs.bytes);
  const limit = slot.startTimeLimit();
  const limits = () => limit.takeCallOptions(signal);
  const read = (body: ResponseBody) => entryIfFound(raw, body);
  const decodeOrPutBack = async ({ value, ttlMs, pauseTtl, lease }: KVEntry<Uint8Array>): Promise<V> => {
    try {
      return decodeValue(namespace.codec, key, value);
    } catch (error) {
      const options = {
        ifAbsent: true,
        lease,
        pauseTtl,
        ttlMs: ttlMs === undefined ? undefined : `${ttlMs + 1}ms`,
      };
      // After a conflict, the value would have been overwritten, or deleted with its lease.
      await raw.call(setOperation(raw, key, value, options, sending), {}).catch((refusal: unknown) => {
        if (!(refusal instanceof ConflictError)) throw refusal;
      });
      throw error;
    }
  };
  for (;;) {
    const get = getOperation(namespace, key, { consistency: 'linearizable' }, read, sending);
    const found = await namespace.call(get, limits());
    slot.recordAnswer();
    if (found === undefined) return undefined;
    const value = decodeValue(namespace.codec, key, found.value);
    try {
      const remove = deleteOperation(namespace, key, { ifRevision: found.revision }, sending);
      return (await namespace.call(remove, limits())) ? value : undefined;
    } catch (error) {
      if (!(error instanceof ConflictError) || error.code !== 'revision-mismatch') throw error;
      // Another caller has got the value, or it has expired.
      if (error.currentRevision === null) return undefined;
    }
    try {
      const taken = await takeAtOnce(raw, key, limits());
      return taken && (await decodeOrPutBack(taken));
    } catch (error) {
      if (!(error instanceof KVError) || error.code !== 'too-large') throw error;
    }
    if (limit.leftMs() > 0) continue;
    const message = `${JSON.stringify(key)} was changed by another writer during every attempt to get and delete it`;
    throw createError({ code: 'revision-mismatch', message, key, retryable: true });
  }
}

/** Deletes the key and returns its entry in one transaction, for a key that keeps changing. */
function takeAtOnce(
  namespace: Namespace<Uint8Array>,
  key: string,
  limits: CallOptions,
): Promise<KVEntry<Uint8Array> | undefined> {
  const body = { compares: [], then: [{ op: 'delete', key: namespace.prefix + key, previous: true }] };
  const read = (response: ResponseBody) => {
    const [result = {}] = readRecords<ResponseBody>(response, 'results');
    const [entry] = readRecords<ResponseBody>(result, 'entries');
    return entry && entryOf(namespace, entry);
  };
  return namespace.request('txn', { body }, read, limits);
}
