/** An open cluster of the previous release is upgraded, and then gets tokens. */

import type { Subprocess } from '../../../scripts/launcher/subprocess.js';
import { WAIT_MS, rest, waitFor } from '../../support/wait-for.js';
import { Network } from '../helm/network.js';
import { buildPreviousRelease } from '../releases.js';
import { Machine, SERVER, describeMember, test, waitForLog } from './machine.js';

test.serial('an open cluster on three machines is upgraded and secured without a failed call', async (t) => {
  const old = await buildPreviousRelease(t);
  const network = new Network(t);
  const machines = [0, 1, 2].map(() => new Machine(t, network));
  const configure = (at: number, auth = {}) => machines[at]!.configure(describeMember(machines, at, auth));
  const open = { KV_AUTH_OPEN: 'true' };
  const nodes: Subprocess[] = await Promise.all(
    machines.map((machine, at) => machine.startReady([old.server, ...configure(at)], open)),
  );
  const token = 'root-0123456789abc';
  const endpoints = machines.map(({ address }) => `${address}:8080`);
  const client = new old.KVClient(endpoints, { auth: { token } });
  t.teardown(() => client.close());
  const failures: unknown[] = [];
  const load = { calls: 0, isOver: false };
  const loaded = (async () => {
    while (!load.isOver) {
      await rest();
      await client.increment('calls').then(
        () => (load.calls += 1),
        (error: unknown) => failures.push(error),
      );
    }
  })();
  t.teardown(() => void (load.isOver = true));
  const waitForCalls = async (): Promise<void> => {
    const before = load.calls;
    await waitFor('further calls succeed', () => load.calls > before + 10);
  };
  await waitForCalls();

  const first = machines[0]!;
  t.like(await first.attempt([SERVER, ...configure(0), '--check']), { code: 1 });
  await nodes[0]!.stop(WAIT_MS);
  const refused = await first.attempt([SERVER, ...configure(0)]);
  t.is(refused.code, 1);
  t.regex(refused.output, /KV_AUTH_OPEN=true/);
  nodes[0] = await first.startReady([old.server, ...configure(0)], open);

  for (const [at, machine] of machines.entries()) {
    await nodes[at]!.stop(WAIT_MS);
    nodes[at] = await machine.startReady([SERVER, ...configure(at)], open);
    await waitForCalls();
  }

  const auth = { peerSecret: 'peers-0123456789', clients: [{ name: 'root', token, rights: 'admin' }] };
  for (const [at, node] of nodes.entries()) {
    configure(at, auth);
    node.signal('SIGHUP');
    await waitForLog(node, /settings-changed/);
    await waitForCalls();
  }
  for (const [at, machine] of machines.entries()) {
    await nodes[at]!.stop(WAIT_MS);
    nodes[at] = await machine.startReady([SERVER, ...configure(at, auth)]);
    t.is((await machine.ask(8080, '/kv')).status, 401);
    await waitForCalls();
  }
  load.isOver = true;
  await loaded;
  t.deepEqual(failures, []);
  t.is(await client.get('calls'), String(load.calls));
});
