/** Isolated, since it takes a snapshot of the whole heap of its process. */

import test, { type ExecutionContext } from 'ava';
import { Authenticator } from '../../../../server/access/authenticator.js';
import { createDebugApp } from '../../../../server/http/app.js';
import { WAIT_MS } from '../../../support/wait-for.js';
import { startMemoryNode } from '../../memory-node.js';
import { assertProblem, CONFIG, type Node, startNode } from '../harness.js';
import { pino } from 'pino';
import { longTest } from '../../../support/size.js';

const logger = pino({ level: 'silent' });
const settings = (): string => 'raft:\n  nodeID: n1\n';

async function startDebugApp(t: ExecutionContext): Promise<Node> {
  const service = await startMemoryNode();
  const app = createDebugApp({
    ...{ service, config: CONFIG, logger, settings },
    authenticator: new Authenticator(CONFIG, service.users),
  });
  return startNode(t, { app, limits: { keepAliveTimeoutMs: WAIT_MS } });
}

test.serial("profiles have Chrome's format, and are taken one at a time", async (t) => {
  const node = await startDebugApp(t);
  const taking = fetch(`${node.url}/debug/profile?seconds=1`);
  const [first, second] = await Promise.all([taking, fetch(`${node.url}/debug/profile?seconds=1`)]);
  const [done, refused] = first.status === 200 ? [first, second] : [second, first];
  const profile = (await done.json()) as { readonly nodes: unknown[]; readonly samples: unknown[] };
  t.true(profile.nodes.length > 0 && profile.samples.length > 0);
  t.regex(done.headers.get('content-disposition') ?? '', /\.cpuprofile"$/);
  await assertProblem(t, refused, 429, 'overloaded');
  t.is(await (await fetch(`${node.url}/debug/settings`)).text(), settings());
});

longTest.serial("a snapshot of the heap has Chrome's format", async (t) => {
  const heap = await fetch(`${(await startDebugApp(t)).url}/debug/heap`);
  t.true((await heap.text()).startsWith('{"snapshot"'));
});

test.serial('they require the right admin', async (t) => {
  const auth = {
    open: false,
    clients: [
      // Digests of "reader" and "boss".
      {
        name: 'r',
        sha256: '3d0941964aa3ebdcb00ccef58b1bb399f9f898465e9886d5aec7f31090a0fb30',
        rights: 'read',
      },
      {
        name: 'a',
        sha256: 'a5e7c002443743c5836758c7d1cd8ddefd9fcf2061daa0efaac683fb99966057',
        rights: 'admin',
      },
    ],
    peerSecret: '',
  } as const;
  const service = await startMemoryNode();
  const config = { ...CONFIG, auth };
  const authenticator = new Authenticator(config, service.users);
  const app = createDebugApp({ service, config, logger, settings, authenticator });
  const node = await startNode(t, { app });
  const headers = { authorization: 'Bearer reader' };
  await assertProblem(t, await fetch(`${node.url}/debug/settings`), 401, 'unauthenticated');
  await assertProblem(t, await fetch(`${node.url}/debug/settings`, { headers }), 403, 'forbidden');
});
