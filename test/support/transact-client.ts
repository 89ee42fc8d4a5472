/** Performs the operations of a history with `transact`, whose reads the SDK batches. */

import { KVClient, KVError, type Tx } from 'quorumkv-client';
import type { Action, Outcome } from '../robustness/linearizability/history.js';

export const TX_READS = ['tx.get', 'tx.list'] as const;

export type TxRead = (typeof TX_READS)[number];

export class TransactClient {
  readonly #read: TxRead;
  readonly #clients = new Map<string, KVClient>();

  constructor(read: TxRead) {
    this.#read = read;
  }

  /**
   * @param base the URL of the only node to call, or several URLs with commas to allow failover
   * @param key must not be the prefix of another key
   * @param action its only possible condition is that the key is absent
   */
  async perform(base: string, key: string, action: Action): Promise<Outcome> {
    const kv = this.#clients.get(base) ?? connect(base.split(','));
    this.#clients.set(base, kv);
    // A read is batched only if there is another at the same time.
    const [outcome] = await Promise.all([this.#run(kv, key, action), this.#run(kv, key, { type: 'get' })]);
    return outcome;
  }

  async close(): Promise<void> {
    await Promise.all([...this.#clients.values()].map((kv) => kv.close()));
  }

  async #run(kv: KVClient, key: string, action: Action): Promise<Outcome> {
    try {
      return await kv.transact(async (tx): Promise<Outcome> => {
        const value = await (this.#read === 'tx.get' ? tx.get(key) : listValue(tx, key));
        if (action.type === 'get')
          return value === undefined ? { type: 'missing' } : { type: 'value', value };
        if (action.condition !== undefined && value !== undefined) return { type: 'mismatch' };
        if (action.type === 'set') tx.set(key, action.value);
        else tx.delete(key);
        return { type: action.type === 'set' ? 'written' : value === undefined ? 'not-found' : 'deleted' };
      });
    } catch (error) {
      if (error instanceof KVError && error.retryable) return { type: error.outcome };
      throw error;
    }
  }
}

/** The client of a single node doesn't retry, since that node may be down for long. */
function connect(endpoints: string[]): KVClient {
  return new KVClient(endpoints, endpoints.length > 1 ? {} : { discovery: false, retry: { attemptsMax: 1 } });
}

async function listValue(tx: Tx, prefix: string): Promise<string | undefined> {
  for await (const { value } of tx.list({ prefix })) return value;
  return undefined;
}
