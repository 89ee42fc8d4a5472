/** The registry and the scheduler of `examples/`, on the two packed packages and real nodes. */

import { copyFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { Subprocess } from '../../../scripts/launcher/subprocess.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';
import { installPackages, pack, programIn } from '../../real/programs.js';

const OUTAGE_MS = 30_000;

/** It never closes its client, so it exits only if the background work doesn't keep it alive. */
const QUITTER = `
import { once } from 'node:events';
import { KVClient } from 'quorumkv-client';
const kv = new KVClient(process.env.KV_ENDPOINTS);
const keys = Array.from({ length: 10 }, (_, at) => 'quitter/' + at);
const locks = await Promise.all(keys.map((key) => kv.lock(key + '/lock', { ttlMs: '1h' })));
await Promise.all(keys.map((key) => kv.register(key, 'here')));
console.log('holding');
await once(process.stdin.resume(), 'end');
await Promise.allSettled(locks.map((lock) => lock.release()));`;

async function setUp(t: ExecutionContext) {
  const running: Subprocess[] = [];
  const folder = await installPackages(t, [await pack(t, 'server'), await pack(t, 'client')]);
  t.teardown(() => Promise.all(running.map((one) => one.kill())));
  for (const name of ['service.mjs', 'router.mjs', 'fenced-scheduler.mjs'])
    copyFileSync(path.join(ROOT, 'examples', name), path.join(folder, name));
  writeFileSync(path.join(folder, 'quitter.mjs'), QUITTER);
  const addresses = await freeAddresses(9);
  const peers = [0, 1, 2].map((at) => {
    const [raft, rpc, http] = addresses.slice(at * 3);
    return { id: `n${at}`, raft, rpc, http };
  });
  const env = { KV_ENDPOINTS: peers.map(({ http }) => http).join(','), PORT: '0' };
  const start = (...args: string[]) => {
    const lines: string[] = [];
    const child = new Subprocess([process.execPath, ...args], {
      cwd: folder,
      env,
      onLine: (line) => lines.push(line),
    });
    running.push(child);
    const count = (pattern: RegExp) => lines.filter((line) => pattern.test(line)).length;
    const printed = (pattern: RegExp, times = 1) =>
      child.waitUntil(`${args.join(' ')} prints ${pattern}`, () => count(pattern) >= times, WAIT_MS);
    return { child, lines, count, printed };
  };
  const startNodes = async () => {
    const nodes = peers.map(({ id, raft, rpc, http }) => {
      const own = { nodeID: id, bindAddr: raft, dataDir: path.join(folder, id) };
      const config = { rpcAddr: rpc, httpAddr: http, raft: own, cluster: { name: 'test', peers } };
      writeFileSync(path.join(folder, `${id}.yaml`), JSON.stringify(config));
      return start(programIn(folder, 'kv-server'), '--config', `${id}.yaml`).child;
    });
    for (const { http } of peers)
      await waitFor(`${http} is ready`, async () => (await fetch(`http://${http}/readyz`)).ok);
    return nodes;
  };
  return { start, startNodes };
}

test('the registry and the scheduler survive a kill, a freeze and an outage of 30 s', async (t) => {
  t.timeout(10 * WAIT_MS);
  const { start, startNodes } = await setUp(t);
  const nodes = await startNodes();
  const [router, killed, b] = [start('router.mjs'), start('service.mjs', 'a'), start('service.mjs', 'b')];
  await router.printed(/^listening/);
  const url = /http:\S+/.exec(router.lines.join('\n'))![0];
  const routesTo = async (...names: string[]) => {
    const listed = `services: ${names.map((name) => `services/web/${name}`).join(' ') || 'none'}`;
    await waitFor(listed, () => router.lines.findLast((line) => line.startsWith('services:')) === listed);
    await waitFor(`responses from ${names.join()}`, async () => {
      const texts = await Promise.all(names.map(async () => (await fetch(url)).text()));
      return names.every((name) => texts.includes(`hello from ${name}\n`));
    });
  };
  await routesTo('a', 'b');
  const first = start('fenced-scheduler.mjs', 'first');
  await first.printed(/^run /);
  const second = start('fenced-scheduler.mjs', 'second');

  await Promise.all([killed.child.kill(), first.child.kill()]);
  await Promise.all([routesTo('b'), second.printed(/^run /)]);
  const [a, third] = [start('service.mjs', 'a'), start('fenced-scheduler.mjs', 'third')];
  await Promise.all([routesTo('a', 'b'), a.printed(/^registered/), third.printed(/^campaigning/)]);

  for (const { child } of [a, second]) child.signal('SIGSTOP');
  await Promise.all([routesTo('b'), third.printed(/^run /)]);
  for (const { child } of [a, second]) child.signal('SIGCONT');
  await Promise.all([routesTo('a', 'b'), a.printed(/^registered again/), second.printed(/^not leading/)]);

  const quitter = start('quitter.mjs');
  await quitter.printed(/^holding/);
  const changes = router.count(/^services:/);
  await Promise.all(nodes.map((node) => node.kill()));
  quitter.child.child.stdin!.end();
  await sleep(OUTAGE_MS);
  await waitFor('the quitter exits during the outage', () => !quitter.child.isRunning);
  t.like(await quitter.child.ended, { code: 0 });
  await routesTo('a', 'b');
  const countRuns = () => second.count(/^run /) + third.count(/^run /);
  const runsBefore = countRuns();
  await startNodes();
  const readyMs = performance.now();
  await Promise.all(
    [a, b].map(({ lines }) => waitFor('a registration', () => lines.at(-1) === 'registered again')),
  );
  await waitFor('the next run', () => countRuns() > runsBefore);
  t.log(`recovered ${Math.round(performance.now() - readyMs)} ms after the nodes were ready`);
  await waitFor('a time to live has passed', () => countRuns() > runsBefore + 11);
  t.is(router.count(/^services:/), changes, 'the router has seen no deletion');

  for (const { child } of [a, b, second, third]) t.like(await child.stop(WAIT_MS), { code: 0 });
  await routesTo();
  const runs = [first, second, third]
    .flatMap(({ lines }) => [...lines.join('\n').matchAll(/^run (\d+) with token (\d+)$/gm)])
    .map(([, number, token]) => ({ number: Number(number), token: Number(token) }))
    .toSorted((x, y) => x.number - y.number);
  t.true(
    runs.slice(1).every(({ number, token }, at) => number > runs[at]!.number && token >= runs[at]!.token),
  );
});
