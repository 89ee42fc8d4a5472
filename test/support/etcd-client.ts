/** The operations of a history through the etcd API, as JSON. */

import type { Action, Condition, Outcome } from '../robustness/linearizability/history.js';
import { NoResponseError, type HttpClient } from './http.js';

type Change = Exclude<Action, { readonly type: 'get' }>;

interface KeyValue {
  readonly mod_revision: string;
  readonly value?: string;
}
interface Range {
  readonly kvs?: readonly KeyValue[];
}
interface Txn {
  readonly header: { readonly revision: string };
  readonly succeeded?: boolean;
  readonly responses?: readonly {
    readonly response_range?: Range;
    readonly response_delete_range?: { readonly deleted?: string };
  }[];
}

/** With these, etcd's clients may be sure that nothing was written. */
const NOT_APPLIED = /: (no leader|unhealthy cluster|too many requests|.* supports this API)$/;
const CHANGES_PER_ENTRY = 1024;

export class EtcdClient {
  readonly #http: HttpClient;
  /**
   * The etcd revisions that this client has seen, by revision and key, since writes of different
   * keys may be batched into one entry.
   */
  readonly #seen = new Map<string, string>();

  constructor(http: HttpClient) {
    this.#http = http;
  }

  /** Like `HttpClient.perform`. */
  async perform(base: string, key: string, action: Action): Promise<Outcome> {
    try {
      const range = { key: base64(key) };
      if (action.type === 'get') return this.#found(key, await this.#call(base, '/v3/kv/range', range));
      const change = action.type === 'set' ? { ...range, value: base64(action.value) } : range;
      return this.#outcomeOf(key, action, await this.#change(base, key, change, action));
    } catch (error) {
      if (!(error instanceof NoResponseError)) throw error;
      return { type: error.sent ? 'unknown' : 'not-applied' };
    }
  }

  async #change(
    base: string,
    key: string,
    change: { readonly key: string },
    { type, condition }: Change,
  ): Promise<Txn> {
    if (condition === undefined) {
      const path = type === 'set' ? '/v3/kv/put' : '/v3/kv/deleterange';
      const answer = (await this.#call(base, path, change)) as Pick<Txn, 'header'> & { deleted?: string };
      return { ...answer, succeeded: true, responses: [{ response_delete_range: answer }] };
    }
    return (await this.#call(base, '/v3/kv/txn', {
      compare: [this.#compare(key, condition)],
      success: [type === 'set' ? { request_put: change } : { request_delete_range: change }],
      failure: [{ request_range: { key: change.key } }],
    })) as Txn;
  }

  async #call(base: string, path: string, message: object): Promise<object> {
    const { status, body } = await this.#http.call(base, 'POST', path, message);
    if (status === 200) return body;
    const error = String(body['error']);
    if (status < 500 && status !== 429 && !error.startsWith('etcdserver: request timed out'))
      throw new Error(error);
    throw new NoResponseError(!NOT_APPLIED.test(error), error);
  }

  #compare(key: string, condition: Condition): object {
    const compared = { key: base64(key) };
    if (condition.type === 'absent') return { ...compared, target: 'CREATE', create_revision: '0' };
    return { ...compared, target: 'MOD', mod_revision: this.#seen.get(`${condition.revision} ${key}`) };
  }

  #outcomeOf(key: string, action: Action, { header, succeeded, responses }: Txn): Outcome {
    const [response] = responses ?? [];
    if (succeeded !== true) {
      const found = this.#found(key, response?.response_range ?? {});
      return { type: 'mismatch', currentRevision: found.type === 'value' ? found.revision! : null };
    }
    if (action.type === 'delete' && response?.response_delete_range?.deleted === undefined)
      return { type: 'not-found' };
    const revision = this.#revisionOf(key, header.revision);
    return { type: action.type === 'set' ? 'written' : 'deleted', revision };
  }

  #found(key: string, { kvs: [found] = [] }: Range): Outcome {
    if (found === undefined) return { type: 'missing' };
    const value = Buffer.from(found.value ?? '', 'base64').toString();
    return { type: 'value', value, revision: this.#revisionOf(key, found.mod_revision) };
  }

  #revisionOf(key: string, etcdRevision: string): number {
    const revision = Math.floor(Number(etcdRevision) / CHANGES_PER_ENTRY);
    this.#seen.set(`${revision} ${key}`, etcdRevision);
    return revision;
  }
}

function base64(text: string): string {
  return Buffer.from(text).toString('base64');
}
