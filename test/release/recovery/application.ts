/** One run of an application: prints what it finds, takes locks and a job, and is killed. */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { KVClient } from 'quorumkv';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import type * as Embedded from '../../../server/embedded/index.js';

const { startNode } = (await import(import.meta.resolve('quorumkv/node'))) as typeof Embedded;

const [dataDir, way, maxAttempts] = process.argv.slice(2);
const LONG = { ttlMs: 3_600_000 };
/** On a busy machine the node would step down, and after a new term it frees nothing. */
const STALLS = { diskStallTimeout: '1m', loopStallTimeout: '1m' };
const CLIENT = { timeoutMs: 60_000 };

const [httpAddr] = way === 'port' ? await freeAddresses(1) : [];
const node = await startNode({ raft: { nodeID: 'a', dataDir, ...STALLS }, httpAddr }, { client: CLIENT });
const server = createServer(node.handler('/'));
await once(server.listen(0, '127.0.0.1'), 'listening');
const endpoints = `http://${httpAddr ?? `127.0.0.1:${(server.address() as AddressInfo).port}`}`;
const kv = way === 'local' ? node.kv : new KVClient({ endpoints, ...CLIENT });

const queue = kv.queue('mail');
await queue.enqueue('hello', { id: 'job', maxAttempts: Number(maxAttempts) });
const { state, attempt } = (await queue.get('job'))!;
const locks = await kv.count({ prefix: 'locks/' });
if (locks === 0) {
  await kv.lock('locks/one', LONG);
  void kv.lock('locks/one', { ...LONG, waitMs: LONG.ttlMs });
  for (let held = 0; held < 2; held += 1) await kv.semaphore('locks/two', 2).acquire(LONG);
  while (!(await (await fetch(`${endpoints}/locks`)).text()).includes('"waiterCount":1'));
}
if (state === 'waiting')
  await new Promise<void>((started) => queue.work(() => new Promise<void>(() => started()), LONG));
process.stdout.write(JSON.stringify({ locks, state, attempt }), () => process.kill(process.pid, 'SIGTERM'));
