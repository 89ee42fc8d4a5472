/** Requests for single keys, to be sent alone or in a batch. */

import { OP_KINDS, type OpKind } from '../../api/pipeline-codec.js';
import { PATHS } from '../../api/paths.js';
import type { Consistency, IncrementResponse, SetRequest } from '../../api/types.js';
import type { Operation, PipelineOperation } from '../calls/operation.js';
import { invalidArgument } from '../errors.js';
import type { Namespace } from '../namespace.js';
import type {
  CallOptions,
  CounterOptions,
  DeleteOptions,
  EntryOptions,
  IncrementOptions,
  SetOptions,
} from '../options.js';
import { checkCount, checkOptions } from '../settings.js';
import type { Route } from '../transport/nodes.js';
import { fieldOf, stringField, type ResponseBody } from '../transport/response.js';
import type { KVEntry } from '../types.js';
import {
  checkRevision,
  conditionsOf,
  encodeValue,
  entryOf,
  fullKey,
  consistencyQuery,
  routeOf,
  wireValue,
  type SetConditions,
} from './encoding.js';

/** Whether the response to a read has an entry. */
export function isFound({ code }: ResponseBody): boolean {
  return code !== 'key-not-found';
}

/** The entry in the response; undefined if there is no such key. */
export function entryIfFound<V>(namespace: Namespace<V>, body: ResponseBody): KVEntry<V> | undefined {
  return isFound(body) ? entryOf(namespace, body) : undefined;
}

/** @param isPipelined the read may be sent in a batch */
export function getOperation<T>(
  namespace: Namespace<unknown>,
  key: string,
  options: EntryOptions,
  read: Operation<T>['read'],
  isPipelined = namespace.settings.autoPipeline,
): Operation<T> {
  checkOptions('read', options);
  const { verbose = false, revision } = options;
  checkRevision(revision, 'revision');
  const full = fullKey(namespace.prefix, key);
  const consistency = namespace.consistencyFor(options);
  if (!verbose && revision === undefined)
    return new KeyOperation('get', full, read, isPipelined, { consistency });
  const fields = { ...(verbose && { verbose: 'true' }), ...(revision !== undefined && { revision }) };
  return new KeyOperation('get', full, read, false, { consistency, fields });
}

/** Reads an entry at once, never in a batch. */
export async function readEntry<V>(
  namespace: Namespace<V>,
  key: string,
  options: CallOptions,
): Promise<KVEntry<V> | undefined> {
  const read = (body: ResponseBody) => entryIfFound(namespace, body);
  const linearizable = { ...options, consistency: 'linearizable' } as const;
  return namespace.call(getOperation(namespace, key, linearizable, read, false), options);
}

/** @param isPipelined the write may be sent in a batch */
export function setOperation<V>(
  namespace: Namespace<V>,
  key: string,
  value: V,
  options: SetOptions,
  isPipelined = namespace.settings.autoPipeline,
): Operation<{ revision: string }> {
  checkOptions('set', options);
  const full = fullKey(namespace.prefix, key);
  const fields = conditionsOf(options);
  return new KeyOperation('set', full, revisionOf, isPipelined, {
    fields,
    value: encodeValue(namespace.codec, value),
  });
}

function revisionOf(body: ResponseBody): { revision: string } {
  return { revision: stringField(body, 'revision') };
}

export function deleteOperation(
  namespace: Namespace<unknown>,
  key: string,
  options: DeleteOptions,
  isPipelined = namespace.settings.autoPipeline,
): Operation<boolean> {
  checkOptions('delete', options);
  const full = fullKey(namespace.prefix, key);
  const { ifRevision } = options;
  checkRevision(ifRevision);
  const fields = ifRevision === undefined ? undefined : { ifRevision };
  return new KeyOperation('delete', full, (body) => stringField(body, 'status') === 'deleted', isPipelined, {
    fields,
  });
}

export async function increment(
  namespace: Namespace<unknown>,
  key: string,
  by: number,
  options: IncrementOptions,
): Promise<number> {
  checkOptions('increment', options);
  const body = encodeIncrement(namespace.prefix, key, by, options);
  const read = fieldOf<IncrementResponse, 'counter'>('counter');
  const request = { method: 'POST', path: PATHS.increment, body, read } as const;
  return namespace.call({ ...request, route: 'leader', isWrite: true }, options);
}

/** The fields of an increment in a request. Throws an `InvalidArgumentError`. */
export function encodeIncrement(prefix: string, key: string, by: number, options: CounterOptions) {
  const { min, max } = options;
  const full = fullKey(prefix, key);
  const ttlMs = checkCount('ttlMs', options.ttlMs);
  for (const [name, number] of Object.entries({ by, min, max }))
    if (number !== undefined && !Number.isSafeInteger(number))
      throw invalidArgument(name, `${name} must be a safe integer`);
  if ((min ?? -Infinity) > (max ?? Infinity)) throw invalidArgument('max', 'max must not be less than min');
  return {
    key: full,
    by,
    ...(min !== undefined && { min }),
    ...(max !== undefined && { max }),
    ...(ttlMs !== undefined && { ttlMs }),
  };
}

const METHODS = { get: 'GET', set: 'POST', delete: 'DELETE' } as const;

interface Details {
  readonly value?: string | Uint8Array;
  readonly consistency?: Consistency;
  /** Options that the binary pipeline format can't express. */
  readonly fields?: SetConditions | Readonly<Record<string, string>> | undefined;
}

/** A batch needs neither path nor body, so they are created on demand. */
class KeyOperation<T> implements Operation<T>, PipelineOperation {
  readonly key: string;
  readonly value: string | Uint8Array;
  readonly consistency: Consistency | undefined;
  readonly route: Route;
  readonly isWrite: boolean;
  readonly pipelined: PipelineOperation | undefined;
  readonly read: Operation<T>['read'];
  readonly #op: keyof typeof METHODS;
  readonly #fields: Details['fields'];

  constructor(
    op: keyof typeof METHODS,
    key: string,
    read: Operation<T>['read'],
    isPipelined: boolean,
    { value = '', consistency, fields }: Details,
  ) {
    this.key = key;
    this.value = value;
    this.consistency = consistency;
    this.route = consistency === undefined ? 'leader' : routeOf(consistency);
    this.isWrite = op !== 'get';
    this.pipelined = isPipelined ? this : undefined;
    this.read = read;
    this.#op = op;
    this.#fields = fields;
  }

  get method(): Operation<T>['method'] {
    return METHODS[this.#op];
  }

  get path(): string {
    if (this.#op === 'set') return PATHS.set;
    const query = { key: this.key, ...consistencyQuery(this.consistency), ...this.#fields };
    return `${PATHS[this.#op]}?${new URLSearchParams(query as Record<string, string>).toString()}`;
  }

  get body(): SetRequest | undefined {
    return this.#op === 'set' ? { key: this.key, ...wireValue(this.value), ...this.#fields } : undefined;
  }

  get kind(): OpKind {
    // A codec may return text that UTF-8 can't encode. The server refuses it in JSON, which
    // transmits it unchanged.
    const isPlain = typeof this.value !== 'string' || this.value.isWellFormed();
    return this.#fields === undefined && isPlain ? OP_KINDS[this.#op] : OP_KINDS.json;
  }

  json(session: string | undefined): string {
    return JSON.stringify({ ...(this.body ?? this.#fields), key: undefined, op: this.#op, session });
  }
}
