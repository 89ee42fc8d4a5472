/**
 * The application of the benchmark, in a process of its own. It keeps a mirror, a lock, a lease and
 * an idle worker. Each line of its input is a `Request`, which it answers with a line of `Outcome`.
 */

import { randomBytes } from 'node:crypto';
import { createInterface } from 'node:readline';
import { KVClient, type KVClientOptions } from 'quorumkv-client';

/** A round is one write and twenty reads. The check uses all that the program has kept. */
export type Request = 'round' | 'check';

/** Since the start of the program. */
export interface Outcome {
  readonly failures: number;
  readonly isLockHeld: boolean;
  readonly isLeaseAlive: boolean;
}

const FLAGS = 100;
/** The reads of a round fill more than one of Node.js's pools of buffers, which have 64 KiB. */
const DOCUMENTS = 20;
const DOCUMENT = randomBytes(1750).toString('hex');

let rounds = 0;
let failures = 0;

function reportFailure(error: unknown): void {
  failures += 1;
  console.error(`${new Date().toISOString()} ${String(error)}`);
}

/** Resolves with the first one. A lost one is replaced, so that the load stays the same. */
async function hold<T extends { readonly signal: AbortSignal }>(acquire: () => Promise<T>): Promise<T> {
  const held = await acquire();
  held.signal.addEventListener('abort', () => {
    if ((held.signal.reason as { code: string }).code === 'released') return;
    reportFailure(held.signal.reason);
    hold(acquire).catch(reportFailure);
  });
  return held;
}

const client = new KVClient(JSON.parse(process.env['CLIENT_OPTIONS'] ?? '') as KVClientOptions);
const kv = client.namespace(process.env['PREFIX'] ?? '');
for (let at = 0; at < DOCUMENTS; at += 1) await kv.set(`documents/${at}`, DOCUMENT);
const mirror = await kv.mirror('flags/');
const lock = await hold(() => kv.lock('lock', { waitMs: '1min' }));
const lease = await hold(async () => {
  const granted = await kv.lease();
  await granted.set('instance', 'alive');
  return granted;
});
const queue = kv.queue('jobs');
const worker = queue.work(() => 'done', { onError: reportFailure });

async function runRound(): Promise<void> {
  rounds += 1;
  await kv.set(`flags/${rounds % FLAGS}`, String(rounds));
  for (let at = 0; at < DOCUMENTS; at += 1)
    if ((await kv.get(`documents/${at}`)) !== DOCUMENT) throw new Error(`document ${at} has changed`);
}

async function check(): Promise<void> {
  await mirror.sync();
  if (mirror.get(`flags/${rounds % FLAGS}`) !== String(rounds))
    throw new Error('the mirror lacks the last write');
  if ((await kv.get('instance')) === undefined) throw new Error('the key of the lease has expired');
  const { id } = await queue.enqueue('first', { keepResultMs: '1min' });
  await queue.result(id, { timeoutMs: '1min' });
}

for await (const request of createInterface({ input: process.stdin })) {
  await (request === 'check' ? check() : runRound()).catch(reportFailure);
  const outcome: Outcome = { failures, isLockHeld: lock.isHeld(), isLeaseAlive: lease.isAlive() };
  console.log(JSON.stringify(outcome));
}
await worker.close();
await client.close();
