/** A node that other machines need doesn't start, or reload, into protected mode. */

import { existsSync, rmSync } from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { WAIT_MS } from '../../support/wait-for.js';
import { Network } from '../helm/network.js';
import { IMAGE_ENV } from '../image.js';
import type { Environment } from '../programs.js';
import { Machine, SERVER, describeMember, test, waitForLog } from './machine.js';

const OPEN = { KV_AUTH_OPEN: 'true' };
const SECRET = { peerSecret: 'peers-0123456789' };
const CLIENTS = [{ name: 'root', token: 'root-0123456789abc', rights: 'admin' }];
const REFUSAL = /only its own machine on .*KV_AUTH_OPEN=true.*auth\.clients/;

function createMachines(t: ExecutionContext): [Machine, Machine] {
  const network = new Network(t);
  return [new Machine(t, network), new Machine(t, network)];
}

async function assertRefused(t: ExecutionContext, machine: Machine, args: string[], env: Environment = {}) {
  const { code, output } = await machine.attempt([SERVER, ...args], env);
  t.is(code, 1, `${args.join(' ')}\n${output}`);
  t.regex(output, REFUSAL);
}

test.serial('listed, joined and discovered peers on other machines need credentials', async (t) => {
  const [machine, other] = createMachines(t);
  const [own, peer] = [`${machine.address}:8080`, `${other.address}:8080`];
  const node = ['--id', 'n1', '--listen', own];
  const variants: Environment[] = [
    { KV_PEERS: `n1=${own},n2=${peer}` },
    { PEER_URLS: `http://${peer}` },
    { KV_CLUSTER_JOIN: peer },
    { KV_CLUSTER_DISCOVERY_DNS: peer },
  ];
  for (const env of variants) {
    await assertRefused(t, machine, [...node, '--check'], env);
    await assertRefused(t, machine, node, env);
    t.is((await machine.attempt([SERVER, ...node, '--check'], { ...env, ...OPEN })).code, 0);
  }
  t.false(existsSync(path.join(machine.folder, 'data')));
  const local = { KV_PEERS: `n1=${own},n2=${machine.address}:8090,n3=localhost:8100` };
  t.is((await machine.attempt([SERVER, ...node, '--check'], local)).code, 0);
});

test.serial('so do peers that only the data directory names', async (t) => {
  const [machine, other] = createMachines(t);
  const own = `${machine.address}:8080`;
  const node = ['--id', 'n1', '--listen', own];
  const first = await machine.startReady([SERVER, ...node], OPEN);
  await other.startReady([SERVER, '--id', 'n2', '--listen', `${other.address}:8080`, '--join', own], OPEN);
  await assertRefused(t, machine, [...node, '--check']);
  await first.stop(WAIT_MS);
  await assertRefused(t, machine, node);
  await machine.startReady([SERVER, ...node], OPEN);
});

test.serial('in the image, a node needs credentials or KV_AUTH_OPEN, whatever its command', async (t) => {
  const [machine] = createMachines(t);
  const image = ['--env-file', path.join(ROOT, 'deploy/container.env')];
  const own = ['--id', 'n1', '--listen', ':8080'];
  const secret = { KV_AUTH_PEER_SECRET: SECRET.peerSecret };
  for (const env of [{}, secret, { KV_BACKUPS_TO: path.join(machine.folder, 'backups') }]) {
    for (const args of [[...own, '--check'], own])
      await assertRefused(t, machine, args, { ...IMAGE_ENV, ...env });
    rmSync(path.join(machine.folder, 'data'), { recursive: true, force: true });
  }
  await assertRefused(t, machine, image, IMAGE_ENV);
  const open = await machine.startReady([SERVER, ...image], { ...IMAGE_ENV, ...OPEN });
  t.is((await machine.ask(8080, '/kv')).status, 200);
  await open.kill();
  await assertRefused(t, machine, image, IMAGE_ENV);
  const guarded = machine.configure({ auth: { ...SECRET, clients: CLIENTS } });
  await machine.startReady([SERVER, ...image, ...guarded], IMAGE_ENV);
});

test.serial('a peer secret is enough only once the cluster requires credentials', async (t) => {
  const network = new Network(t);
  const machines = [0, 1, 2].map(() => new Machine(t, network));
  const [first, , last] = machines as [Machine, Machine, Machine];
  const configure = (at: number, auth: object) => machines[at]!.configure(describeMember(machines, at, auth));
  const nodes = [0, 1].map((at) =>
    machines[at]!.start([SERVER, ...configure(at, { ...SECRET, open: true })]),
  );
  // First as a node of a new cluster, then with its data, and then with an empty disk.
  await assertRefused(t, last, configure(2, SECRET));
  await (await last.startReady([SERVER, ...configure(2, SECRET)], OPEN)).stop(WAIT_MS);
  await assertRefused(t, last, configure(2, SECRET));
  rmSync(path.join(last.folder, 'data'), { recursive: true });
  await assertRefused(t, last, configure(2, SECRET));
  const third = await last.startReady([SERVER, ...configure(2, SECRET)], OPEN);

  await assertRefused(t, first, [...configure(0, SECRET), '--check']);
  nodes[0]!.signal('SIGHUP');
  await waitForLog(nodes[0]!, /the configuration was not changed.*only its own machine/);
  t.is((await first.ask(8080, '/kv')).status, 200);

  const token = await first.run(process.execPath, SERVER, '--config', 'node.json', '--add-admin', 'root');
  await waitForLog(nodes[0]!, /access-changed/);
  const client = new KVClient(`${first.address}:8080`, { auth: { token }, timeoutMs: WAIT_MS });
  t.teardown(() => client.close());
  await client.auth.require(true);
  t.is((await last.ask(8080, '/kv')).status, 401);
  t.is((await last.attempt([SERVER, ...configure(2, SECRET), '--check'])).code, 0);
  await third.stop(WAIT_MS);
  await (await last.startReady([SERVER, ...configure(2, SECRET)])).stop(WAIT_MS);
  rmSync(path.join(last.folder, 'data'), { recursive: true });
  await last.startReady([SERVER, ...configure(2, SECRET)]);
  t.is((await last.ask(8080, '/kv')).status, 401);
});

test.serial('a member that missed kv auth enable learns of it from its peers', async (t) => {
  const network = new Network(t);
  const machines = [0, 1, 2].map(() => new Machine(t, network));
  const [first, , last] = machines as [Machine, Machine, Machine];
  const configure = (at: number, auth: object) => machines[at]!.configure(describeMember(machines, at, auth));
  const start = (at: number) =>
    machines[at]!.startReady([SERVER, ...configure(at, { ...SECRET, clients: CLIENTS })]);
  const [one, two, three] = await Promise.all([start(0), start(1), start(2)]);
  await three.stop(WAIT_MS);
  // The others ask for tokens, but only because of their own settings.
  await assertRefused(t, last, configure(2, SECRET));

  const token = await first.run(process.execPath, SERVER, '--config', 'node.json', '--add-admin', 'root');
  await waitForLog(one, /access-changed/);
  const client = new KVClient(`${first.address}:8080`, { auth: { token }, timeoutMs: WAIT_MS });
  t.teardown(() => client.close());
  await client.auth.require(true);

  for (const node of [one, two]) node.signal('SIGSTOP');
  const alone = last.start([SERVER, ...configure(2, SECRET)]);
  const isUp = async () => (await last.ask(8080, '/kv?consistency=stale')).status === 403;
  await alone.waitUntil('it refuses strangers', isUp, WAIT_MS);
  await alone.kill();

  for (const node of [one, two]) node.signal('SIGCONT');
  await last.startReady([SERVER, ...configure(2, SECRET)]);
  t.is((await last.ask(8080, '/kv')).status, 401);
});
