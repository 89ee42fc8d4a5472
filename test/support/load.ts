/** Writers that keep going through failures, and record what was acknowledged. */

import type { ExecutionContext } from 'ava';
import { NoResponseError } from './http.js';
import type { Cluster } from './cluster.js';
import { rest } from './wait-for.js';

/** A key has one writer, which writes the numbers 1, 2, 3, … to it. */
export interface WrittenKey {
  readonly key: string;
  /** The newest acknowledged number; 0: none yet. */
  acknowledged: number;
  /** The newest number that was sent, and may thus be stored. */
  attempted: number;
}

export interface Load {
  readonly keys: readonly WrittenKey[];
  /** The number of writes acknowledged so far. */
  acknowledged(): number;
  /** Ends the writers; resolves once the last one has its answer. */
  stop(): Promise<void>;
}

let loads = 0;

/** Starts `writers` writers, spread over all nodes; they end with the test at the latest. */
export function startLoad(t: ExecutionContext, cluster: Cluster, writers: number): Load {
  // Tests that share a cluster have their own keys.
  loads += 1;
  const keys = Array.from({ length: writers }, (_, at) => ({
    key: `load/${loads}/${at}`,
    acknowledged: 0,
    attempted: 0,
  }));
  let stopping = false;
  let acknowledged = 0;
  const write = async (written: WrittenKey, position: number): Promise<void> => {
    for (let turn = position; !stopping; turn += 1) {
      const base = cluster.urls[turn % cluster.urls.length] ?? '';
      written.attempted += 1;
      const value = String(written.attempted);
      try {
        const { status } = await cluster.http.set(base, written.key, value);
        if (status === 200) {
          written.acknowledged = Number(value);
          acknowledged += 1;
          // Stays with a node that answers.
          turn -= 1;
        }
      } catch (error) {
        if (!(error instanceof NoResponseError)) throw error;
      }
      await rest();
    }
  };
  const running = Promise.all(keys.map(write));
  const stop = async (): Promise<void> => {
    stopping = true;
    await running;
  };
  t.teardown(stop);
  return { keys, acknowledged: () => acknowledged, stop };
}

/** Returns what is wrong with `value`; undefined if the load may have left it. */
function checkKey(written: WrittenKey, value: unknown): string | undefined {
  const { key, acknowledged, attempted } = written;
  if (value === undefined)
    return acknowledged === 0 ? undefined : `${key}: ${acknowledged} is lost, the key is missing`;
  const found = Number(value);
  if (found < acknowledged) return `${key}: ${acknowledged} was acknowledged, ${found} is stored`;
  return found > attempted ? `${key}: ${found} is stored, ${attempted} was the last one sent` : undefined;
}

/** Reads the written keys from one node, and returns what is wrong with them. */
export async function checkWrites(
  cluster: Cluster,
  load: Load,
  id: string,
  consistency: string,
): Promise<readonly string[]> {
  const problems = await Promise.all(
    load.keys.map(async (written) => {
      const { status, body } = await cluster.http.get(cluster.url(id), written.key, consistency);
      if (status !== 200 && status !== 404) return `${written.key}: ${status} ${JSON.stringify(body)}`;
      return checkKey(written, body['value']);
    }),
  );
  return problems.filter((problem) => problem !== undefined);
}
