/** The benchmarks run, at their smallest size, and count no wrong responses. */

import { once } from 'node:events';
import { readdirSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Etcd3, EtcdPermissionDeniedError } from 'etcd3';
import { KVClient } from 'quorumkv-client';
import { runLoad, type Load } from '../../scripts/bench/load/load.js';
import { Authority, type Secured, secureEtcd, secureQuorumkv } from '../../scripts/bench/systems/secured.js';
import { ROOT, startProduct } from '../../scripts/launcher/cluster.js';
import { needs, program } from '../support/needs.js';
import { run, temporaryFolder } from '../real/programs.js';

const never = new AbortController().signal;
const BENCH = [process.execPath, path.join(ROOT, 'dist/scripts/bench/main.js')];

test.serial('the rates of HTTP and the SDK', async (t) => {
  const dir = temporaryFolder(t);
  const output = await run(ROOT, [
    ...[...BENCH, '--workloads', 'put,stale,sdk-get', '--connections', '1', '--keys', '50'],
    ...['--nodes', '1', '--seconds', '1', '--warm-up', '1', '--rounds', '1', '--dir', dir],
  ]);
  for (const workload of ['put', 'stale', 'sdk-get'])
    t.regex(output, new RegExp(`\\| ${workload} \\| 1 \\| [1-9]`));
  t.deepEqual(readdirSync(dir), [], 'nothing is left behind');
});

test.serial('the CPU time of a job in two builds', async (t) => {
  const dir = temporaryFolder(t);
  const sizes = ['--works', 'job-with-data', '--warm-up', '1', '--seconds', '1'];
  t.regex(await run(ROOT, [...BENCH, 'cost', ...sizes, '--dir', dir]), /job-with-data .* \d+\.\d\d \|/);
  t.deepEqual(readdirSync(dir), [], 'nothing is left behind');
});

test.serial('the life of a node, from loading to a restore', async (t) => {
  const dir = temporaryFolder(t);
  const sizes = ['--keys', '1000', '--every', '1', '--no-save'];
  t.regex(
    await run(ROOT, [...BENCH, 'growth', ...sizes, '--dir', dir]),
    /1,000 \| a restore: the first count/,
  );
  t.deepEqual(readdirSync(dir), [], 'nothing is left behind');
});

needs(program('valkey-server')).serial('the rates of BullMQ', async (t) => {
  const dir = temporaryFolder(t);
  const output = await run(ROOT, [
    ...BENCH,
    'bullmq',
    '--jobs',
    '20',
    '--rounds',
    '1',
    '--no-save',
    '--dir',
    dir,
  ]);
  t.regex(output, /concurrency of 1 \| [1-9]\S* \| [1-9]/);
  t.deepEqual(readdirSync(dir), [], 'nothing is left behind');
});

needs(program('etcd')).serial('transactions, listings and events beside etcd', async (t) => {
  const dir = temporaryFolder(t);
  const sizes = ['--rounds', '1', '--seconds', '1', '--warm-up', '1', '--no-save'];
  const output = await run(ROOT, [...BENCH, 'node', '--more-calls', ...sizes, '--dir', dir]);
  t.is(output.match(/callers( \| [1-9][\d,]*\/s){2} \| \*\*\d/g)?.length, 3, output);
  t.is(output.match(/( \| \d+\.\d ms){2} \| \*\*\d/g)?.length, 4, output);
  t.deepEqual(readdirSync(dir), [], 'nothing is left behind');
});

needs(program('etcd')).serial("calls that aren't warmed up, beside etcd", async (t) => {
  const dir = temporaryFolder(t);
  const sizes = ['--rounds', '1', '--calls', '3', '--no-save'];
  const output = await run(ROOT, [...BENCH, 'cold', ...sizes, '--dir', dir]);
  t.is(output.match(/( \| \d+\.\d ms){2} \| \*\*\d/g)?.length, 3, output);
  t.deepEqual(readdirSync(dir), [], 'nothing is left behind');
});

/** Starts one node, and resolves with the options of a client that may write under `a/`. */
async function startSecured<Options>(
  t: ExecutionContext,
  secure: (authority: Authority) => Secured<Options>,
): Promise<Options> {
  const folder = temporaryFolder(t);
  const system = secure(new Authority(folder));
  const cluster = await startProduct(system.product, 1, folder);
  t.teardown(() => cluster.stop());
  return system.createUser(cluster, 'a/');
}

needs(program('openssl')).serial('the user of the secured quorumkv writes only its prefix', async (t) => {
  const kv = new KVClient(await startSecured(t, secureQuorumkv));
  t.teardown(() => kv.close());
  await kv.set('a/k', 'v');
  await t.throwsAsync(kv.set('outside', 'v'), { code: 'forbidden' });
});

needs(program('openssl'), program('etcd')).serial(
  'the user of the secured etcd writes only its prefix',
  async (t) => {
    const client = new Etcd3(await startSecured(t, secureEtcd));
    t.teardown(() => client.close());
    await client.put('a/k').value('v');
    await t.throwsAsync(client.put('outside').value('v').exec(), { instanceOf: EtcdPermissionDeniedError });
  },
);

const value = 'v'.repeat(1000);

/** A load on a server that applies nothing, and answers with this body, or with 503 without one. */
async function faultyLoad(t: ExecutionContext, answer: () => object | undefined): Promise<Load> {
  const server = createServer((request, response) => {
    request.resume();
    if (request.url === '/metrics') response.end('kv_commands_applied_total 1\n');
    else {
      const body = answer();
      response.writeHead(body === undefined ? 503 : 200, { 'content-type': 'application/json' });
      // Without a delay, a second of load would cost a second of CPU time.
      setTimeout(() => response.end(JSON.stringify({ key: 'k', revision: '1', ...body })), 2);
    }
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  t.teardown(() => server.close());
  const targets = [{ http: `127.0.0.1:${(server.address() as AddressInfo).port}` }];
  return { workload: 'get', data: { keys: 9, value }, targets, connections: 1, seconds: 1 };
}

test('an answer without the value, or with another one, is an error', async (t) => {
  const empty = await faultyLoad(t, () => ({ value: '' }));
  await t.throwsAsync(runLoad(empty, never), { message: /do not hold the values/ });
  const wrong = await faultyLoad(t, () => ({ value: value.toUpperCase() }));
  await t.throwsAsync(runLoad(wrong, never), { message: /wrong value/ });
});

test('a write that is acknowledged but not applied is an error', async (t) => {
  const load = await faultyLoad(t, () => ({ value }));
  await t.throwsAsync(runLoad({ ...load, workload: 'put' }, never), { message: /only 0 were applied/ });
});

test('requests may fail only as often as the load allows', async (t) => {
  for (const errorsMax of [1, 2]) {
    let count = 0;
    const load = await faultyLoad(t, () => ((count += 1) <= 2 ? undefined : { value }));
    const running = runLoad({ ...load, errorsMax }, never);
    if (errorsMax === 2) t.is((await running).errors, 2);
    else await t.throwsAsync(running, { message: /^get: 2 of \d+ requests had no answer/ });
  }
});
