// A job queue: adds its arguments as jobs, and works until the queue is empty. Several workers may
// run at once. A worker claims a job under a lease, so the job of a dead worker becomes free again.

import { setTimeout as sleep } from 'node:timers/promises';
import { codecs, KVClient } from 'quorumkv';

const ATTEMPTS_MAX = 3;
const CLAIM_MS = 5_000;

const kv = new KVClient(process.env.KV_ENDPOINTS ?? 'localhost:8080,localhost:8090,localhost:8100');
const queue = kv.namespace('queue/', { codec: codecs.json() });

/** It may run twice if a worker dies just before it records the result, so make it idempotent. */
async function work(name, attempt, signal) {
  await sleep(300, undefined, { signal });
  if (name === 'broken' || (name === 'flaky' && attempt === 1)) throw new Error('it went wrong');
}

async function runClaimed(name, attempt, claim, signal) {
  let outcome = 'failed';
  try {
    // Attempts whose workers have died count as well.
    if (attempt <= ATTEMPTS_MAX) {
      console.log(`${name}: attempt ${attempt}`);
      await work(name, attempt, signal);
      outcome = 'done';
    }
  } catch (error) {
    console.log(`${name}: ${error.message}`);
    if (attempt < ATTEMPTS_MAX) return;
  }
  // The check refuses a worker that has lost its claim meanwhile.
  const { ok } = await queue
    .atomic()
    .check(`open/claims/${name}`, claim)
    .delete(`open/jobs/${name}`)
    .set(`${outcome}/${name}`, { attempts: attempt })
    .commit();
  if (ok) console.log(`${name}: ${outcome}`);
}

async function claimAndRun(name) {
  const job = await queue.getEntry(`open/jobs/${name}`);
  if (job === undefined) return;
  const attempt = job.value.attempts + 1;
  const lease = await queue.lease({ ttlMs: CLAIM_MS });
  try {
    const claim = await queue
      .atomic()
      .check(job.key, job.revision)
      .check(`open/claims/${name}`, null)
      .set(job.key, { attempts: attempt })
      .set(`open/claims/${name}`, { pid: process.pid }, { lease: lease.id })
      .commit();
    if (claim.ok) await runClaimed(name, attempt, claim.revision, lease.signal);
  } finally {
    // Frees the claim. If that fails, the lease expires.
    await lease.revoke().catch(() => undefined);
  }
}

for (const name of process.argv.slice(2)) await queue.set(`open/jobs/${name}`, { attempts: 0 });

const open = await queue.namespace('open/').mirror('');
let wake = () => undefined;
open.onChange(() => wake());
for (;;) {
  const changed = new Promise((resolve) => (wake = resolve));
  const names = [...open.keys()].flatMap((key) => (key.startsWith('jobs/') ? key.slice('jobs/'.length) : []));
  if (names.length === 0) break;
  const free = names.find((name) => !open.has(`claims/${name}`));
  if (free !== undefined) await claimAndRun(free);
  // Whoever has won the claim has changed the queue.
  await changed;
}
console.log('the queue is empty');
await kv.close();
