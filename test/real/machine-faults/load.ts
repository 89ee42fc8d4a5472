/** Plain HTTP clients record a history on every node, while SDK clients increment a counter. */

import { setTimeout as delay } from 'node:timers/promises';
import { KVClient } from 'quorumkv-client';
import type { NodeAddresses } from '../../../scripts/launcher/cluster.js';
import type { Action, Operation } from '../../robustness/linearizability/history.js';
import { HttpClient } from '../../support/http.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';

const KEY = 'register';
const COUNTER = 'counter';
const REST_MS = 250;

export interface Results {
  readonly history: Operation[];
  /** The result of each increment. */
  readonly counts: number[];
}

export function startLoad(nodes: readonly NodeAddresses[]) {
  const results: Results = { history: [], counts: [] };
  const http = new HttpClient();
  const stopping = new AbortController();
  let writes = 0;

  async function record(node: NodeAddresses, action: Action, consistency = 'linearizable') {
    const invokeMs = performance.now();
    const outcome = await http.perform(`http://${node.http}`, KEY, action, consistency);
    const client = `${consistency} ${node.id}`;
    results.history.push({ client, key: KEY, action, outcome, invokeMs, returnMs: performance.now() });
    return outcome;
  }

  async function writeAndRead(node: NodeAddresses, round: number): Promise<void> {
    const outcome = await record(node, { type: 'set', value: `${node.id}-${round}` });
    if (outcome.type === 'written') writes += 1;
    await record(node, { type: 'get' });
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
    ...sdks.map((kv) => repeat(() => increment(kv))),
  ]);

  return {
    async waitForProgress(): Promise<void> {
      const writesGoal = writes + 5;
      const countGoal = results.counts.length + 5;
      await waitFor('writes succeed', () => writes >= writesGoal && results.counts.length >= countGoal);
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
