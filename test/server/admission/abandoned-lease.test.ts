/** A caller that stops waiting for a lease leaves none behind. */

import test from 'ava';
import type { KVClient } from '../../../client/client.js';
import { addNetwork, start } from './sdk-cluster.js';

const CALLS: Readonly<Record<string, (kv: KVClient, signal: AbortSignal) => Promise<unknown>>> = {
  lease: (kv, signal) => kv.lease({ ttlMs: '1h', signal }),
  campaign: (kv, signal) => kv.election('leader').campaign('me', { ttlMs: '1h', signal }),
};

for (const [name, call] of Object.entries(CALLS))
  for (const code of ['aborted', 'closed'])
    test(`a ${name} that is ${code} while its grant is under way rejects at once, and leaves no lease`, async (t) => {
      const { clientOf, clock, run } = await start(t);
      const [root, client] = [clientOf('root'), clientOf('ann')];
      const [kv, abort] = [client.namespace('app/'), new AbortController()];
      addNetwork(client, ({ url }) => (url.endsWith('/leases') ? 1000 : 0));
      let error: unknown;
      call(kv, abort.signal).catch((thrown: unknown) => (error = thrown));
      await clock.run(500);
      if (code === 'aborted') abort.abort();
      else await run(kv.close());
      await clock.run(1);
      t.like(error, { code });
      await clock.run(2000);
      t.deepEqual(await run(root.leases.list()), []);
    });
