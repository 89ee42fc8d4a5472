/** A queue on a simulated node, with a worker whose requests a test sees and can disturb. */

import { setImmediate } from 'node:timers/promises';
import { createNamespace, createPlatform } from '../../../apps/testing/client.js';
import { SimulatedCluster } from '../../../apps/testing/cluster/cluster.js';
import { originOf } from '../../../apps/testing/http/transport.js';
import { Random } from '../../../apps/testing/random.js';
import { KVClient } from '../../../client/client.js';
import { createContext, Namespace } from '../../../client/namespace.js';
import type { KVClientOptions } from '../../../client/options.js';
import type { Platform } from '../../../client/platform.js';
import { settingsOf } from '../../../client/settings.js';
import type { Exchange } from '../../../client/transport/transport.js';

/** @param text the URL and the body of the request */
export type Wire = (text: string, send: () => Promise<Exchange>) => Promise<Exchange>;

export const isClaim = (text: string): boolean => /queue\/claim|"op":"claim"/.test(text);

export function setUpWired(wire: Wire = (_, send) => send(), options: Partial<KVClientOptions> = {}) {
  const cluster = new SimulatedCluster(1, new Random(1), { sessions: { ttlMs: 60_000, max: 8 } });
  const other = new KVClient(createNamespace<string>('producer', cluster, new Random(2), {}));
  const plain = createPlatform('worker', cluster, new Random(3));
  const requests: string[] = [];
  const platform: Platform = {
    ...plain,
    createTransport(...args) {
      const transport = plain.createTransport(...args);
      return {
        exchange(request) {
          const body = request.body?.();
          const text = `${request.url} ${Buffer.from(body ?? '').toString()}`;
          requests.push(text);
          return wire(text, () =>
            transport.exchange({ ...request, body: body === undefined ? undefined : () => body }),
          );
        },
        stream: (request) => transport.stream(request),
        destroy: () => transport.destroy(),
      };
    },
  };
  const settings = settingsOf<string>({ endpoints: cluster.hostList.map(originOf), ...options });
  const kv = new KVClient(new Namespace(settings, createContext(settings, platform)));
  return {
    cluster,
    /** A client whose requests are not disturbed. */
    other,
    queue: other.queue('jobs'),
    kv,
    requests,
    sleep: (ms: number) => new Promise<void>((resolve) => cluster.world.after(ms, resolve)),
    /** Lets time pass until the task has ended. */
    until: async <T>(task: Promise<T>): Promise<T> => {
      let hasEnded = false;
      const end = () => (hasEnded = true);
      void task.then(end, end);
      await cluster.run(60_000, () => hasEnded, setImmediate);
      return Promise.race([task, Promise.reject(new Error('the task has not ended within a minute'))]);
    },
  };
}
