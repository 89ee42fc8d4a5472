/**
 * Plain HTTP clients and transactions record a history on every node, while SDK clients increment a
 * counter.
 */

import { setTimeout as delay } from 'node:timers/promises';
import { KVClient, KVError } from 'quorumkv-client';
import type { NodeAddresses } from '../../../scripts/launcher/cluster.js';
import type { Action, Operation, Outcome } from '../../robustness/linearizability/history.js';
import { HttpClient } from '../../support/http.js';
import { checkStaleRead } from '../../support/read-checks.js';
import { TransactClient, type TxRead } from '../../support/transact-client.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';

const KEY = 'register';
const COUNTER = 'counter';
const REST_MS = 250;

/** The consistency of a plain HTTP client, or the read of a transaction. */
type Kind = 'linearizable' | 'lease' | TxRead;

export interface Results {
  readonly history: Operation[];
  /** The result of each increment. */
  readonly counts: number[];
}

type Node = Pick<NodeAddresses, 'id' | 'http'>;

/** @param expectedCode the code of an error with which the nodes may refuse the SDK's writes */
export function startLoad(nodes: readonly Node[], expectedCode?: KVError['code']) {
  const results: Results = { history: [], counts: [] };
  const http = new HttpClient();
  const stopping = new AbortController();
  let writes = 0;

  const transactions = { 'tx.get': new TransactClient('tx.get'), 'tx.list': new TransactClient('tx.list') };

  function perform(url: string, action: Action, kind: Kind): Promise<Outcome> {
    const isHttp = kind === 'linearizable' || kind === 'lease';
    return isHttp ? http.perform(url, KEY, action, kind) : transactions[kind].perform(url, KEY, action);
  }

  function expectRefusal(error: unknown): Outcome {
    if (error instanceof KVError && error.code === expectedCode && error.outcome === 'not-applied')
      return { type: 'not-applied' };
    throw error;
  }

  async function record(node: Node, action: Action, kind: Kind = 'linearizable') {
    const invokeMs = performance.now();
    const outcome = await perform(`http://${node.http}`, action, kind).catch(expectRefusal);
    const client = `${kind} ${node.id}`;
    results.history.push({ client, key: KEY, action, outcome, invokeMs, returnMs: performance.now() });
    return outcome;
  }

  async function writeAndRead(node: Node, round: number): Promise<void> {
    const outcome = await record(node, { type: 'set', value: `${node.id}-${round}` });
    if (outcome.type === 'written') writes += 1;
    await Promise.all([
      record(node, { type: 'get' }),
      checkStaleRead(http, `http://${node.http}`, KEY, outcome),
    ]);
  }

  /** Mostly reads, since writes that wait for a cut link would leave few reads on that node. */
  function transact(node: Node, round: number): Promise<Outcome> {
    const read = round % 2 === 0 ? 'tx.get' : 'tx.list';
    const value = `${read}-${node.id}-${round}`;
    return record(node, round % 7 === 6 ? { type: 'set', value } : { type: 'get' }, read);
  }

  async function increment(kv: KVClient): Promise<void> {
    results.counts.push(await kv.increment(COUNTER));
  }

  async function repeat(call: (round: number) => Promise<unknown>): Promise<void> {
    for (let round = 0; !stopping.signal.aborted; round += 1) {
      await call(round);
      await delay(REST_MS);
    }
  }

  const endpoints = nodes.map((node) => node.http);
  const sdks = Array.from({ length: 2 }, () => new KVClient(endpoints, { timeoutMs: WAIT_MS }));
  const clients = Promise.all([
    ...nodes.map((node) => repeat((round) => writeAndRead(node, round))),
    ...nodes.map((node) => repeat(() => record(node, { type: 'get' }, 'lease'))),
    ...nodes.map((node) => repeat((round) => transact(node, round))),
    ...sdks.map((kv) => repeat(() => increment(kv).catch(expectRefusal))),
  ]);

  return {
    async waitForProgress(): Promise<void> {
      const writesGoal = writes + 5;
      const countGoal = results.counts.length + 5;
      await waitFor('writes succeed', () => writes >= writesGoal && results.counts.length >= countGoal);
    },
    /** For a test that fails: its clients would keep the process alive. */
    async abandon(): Promise<void> {
      stopping.abort();
      await Promise.allSettled([
        clients,
        ...[...sdks, ...Object.values(transactions)].map((one) => one.close()),
      ]);
    },
    async stop(): Promise<Results> {
      stopping.abort();
      await clients;
      // A last increment reveals a duplicate that was applied late.
      await Promise.all(sdks.map(increment));
      return results;
    },
  };
}
