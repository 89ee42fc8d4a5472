/** Nothing that the SDK returns prints a credential, however deeply it is inspected. */

import { inspect } from 'node:util';
import test from 'ava';
import session from 'express-session';
import type { KVClient } from 'quorumkv-client';
import { KeyvQuorum } from 'quorumkv-client/keyv';
import { rateLimitStore } from 'quorumkv-client/rate-limit';
import { expressSessionStore, fastifySessionStore } from 'quorumkv-client/session';
import { longTest } from '../support/size.js';
import { clientOf, errorOf } from './helpers.js';
import { startProxiedNode } from './proxied-node.js';

const SECRET = 'hunter2-hunter2';
const EVERYTHING = { showHidden: true, showProxy: true, depth: null, maxStringLength: null };

function listLeaks(objects: Record<string, unknown>): string[] {
  return Object.keys(objects).filter((name) => inspect(objects[name], EVERYTHING).includes(SECRET));
}

function openViews(kv: KVClient) {
  return {
    kv,
    namespace: kv.namespace('in/'),
    queue: kv.queue('q'),
    election: kv.election('leader'),
    atomic: kv.atomic(),
    keyv: new KeyvQuorum(kv),
    limits: rateLimitStore(kv),
    express: expressSessionStore(kv, session),
    fastify: fastifySessionStore(kv),
  };
}

longTest('the token is not shown by a client, its handles, its adapters or its errors', async (t) => {
  const node = await (await startProxiedNode(t)).serve();
  const kv = clientOf(t, node.address, { auth: { token: SECRET } });
  await using lock = await kv.lock('lock');
  await using lease = await kv.lease();
  await using mirror = await kv.mirror('flags/');
  await using worker = kv.queue('q').work(() => undefined);
  const error = await errorOf(t, kv.set('missing', '', { ifExists: true }));
  const tx = await kv.transact((given) => given);
  t.is(node.seen.at(-1)!.headers.authorization, `Bearer ${SECRET}`);
  t.deepEqual(listLeaks({ ...openViews(kv), lock, lease, mirror, worker, error, tx }), []);
});

test('a private key and its passphrase are not shown either', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  for (const fastPath of [false, true]) {
    const tls = { cert: 'no certificate', key: SECRET, passphrase: SECRET };
    const kv = clientOf(t, address, {
      tls,
      fastPath,
      auth: { token: SECRET },
      retry: { attemptsMax: 1 },
    });
    const error = await errorOf(t, kv.get('a'));
    t.deepEqual(listLeaks({ ...openViews(kv), error }), []);
  }
});
