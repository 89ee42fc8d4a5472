/** A caller that stops waiting for a lease or a lock goes on at once, and leaves nothing behind. */

import test from 'ava';
import type { KVClient } from '../../../client/client.js';
import { tableTest } from '../../support/size.js';
import { addNetwork, intercept, start } from './sdk-cluster.js';

const CALLS: Readonly<Record<string, (kv: KVClient, signal: AbortSignal) => Promise<unknown>>> = {
  lease: (kv, signal) => kv.lease({ ttlMs: '1h', signal }),
  campaign: (kv, signal) => kv.election('leader').campaign('me', { ttlMs: '1h', signal }),
};

for (const [name, call] of Object.entries(CALLS))
  for (const code of ['aborted', 'closed'])
    tableTest(
      `a ${name} that is ${code} while its grant is under way rejects at once, and leaves no lease`,
      async (t) => {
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
      },
    );

/** Each gets its grant too late to use it, and so gives that back. */
const LATE_CALLS: typeof CALLS = {
  lock: (kv, signal) => kv.lock('key', { ttlMs: 1000, signal }),
  campaign: (kv, signal) => kv.election('key').campaign('me', { ttlMs: 1000, signal }),
};

for (const [name, call] of Object.entries(LATE_CALLS))
  test(`a ${name} that is aborted while it gives a late grant back rejects at once`, async (t) => {
    const { clientOf, clock, run } = await start(t);
    const [kv, abort] = [clientOf('ann'), new AbortController()];
    let error: unknown;
    let isGivingBack = false as boolean;
    intercept(kv, async (request, send) => {
      const body = request.body?.();
      const text = `${request.method} ${request.url} ${Buffer.from(body ?? '').toString()}`;
      isGivingBack ||= /unlock|DELETE \S+\/leases/.test(text);
      const answer = await send({ ...request, body: body === undefined ? undefined : () => body });
      await new Promise<void>((resolve) => clock.after(950, resolve));
      return answer;
    });
    call(kv, abort.signal).catch((thrown: unknown) => (error = thrown));
    for (let ms = 0; ms < 10_000 && !isGivingBack; ms += 100) await clock.run(100);
    t.deepEqual([isGivingBack, error], [true, undefined]);
    abort.abort();
    await clock.run(1);
    t.like(error, { code: 'aborted' });
    t.deepEqual(await run(clientOf('root').leases.list()), []);
  });
