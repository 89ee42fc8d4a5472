// One scheduler among three instances of an application, each of which embeds a node.
// Run: node examples/scheduler.mjs
//
// The program starts the three instances, kills the scheduler after its third job, and stops the
// others once its successor has run three more.

import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { KVError } from 'quorumkv';
import { startNode } from 'quorumkv/node';

/** What each instance of the application does. */
async function runInstance({ id, dataDir, nodes }) {
  const node = await startNode({ raft: { nodeID: id, dataDir }, nodes });
  const ending = new AbortController();
  const { signal } = ending;
  process.once('disconnect', () => ending.abort());
  node.on('failure', (error) => {
    console.error(error.message);
    process.exit(1);
  });

  while (!signal.aborted) {
    try {
      const leadership = await node.kv.election('scheduler').campaign(id, { ttlMs: 2000, signal });
      try {
        await schedule(node.kv, leadership, id, signal);
      } finally {
        if (!signal.aborted) await leadership.resign();
      }
    } catch (error) {
      // The majority is gone for the moment, or this instance is ending.
      if (!(error instanceof KVError)) throw error;
      await delay(100);
    }
  }
  await node.stop();
}

/** Runs jobs for as long as this instance is the scheduler. */
async function schedule(kv, leadership, id, signal) {
  while (leadership.isLeader() && !signal.aborted) {
    const last = await kv.getEntry('last-job', { signal });
    const job = Number(last?.value ?? 0) + 1;
    // Of two instances that both believe to be the scheduler, only one can claim the job.
    const condition = last === undefined ? { ifAbsent: true } : { ifRevision: last.revision };
    await kv.set('last-job', String(job), { ...condition, signal });
    if (process.connected) process.send({ id, job });
    await delay(300);
  }
}

/** Stands in for whatever starts the instances in production. */
async function runDemo() {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-scheduler-'));
  const addresses = await freeAddresses(3);
  const nodes = ['a', 'b', 'c'].map((id, at) => ({ id, rpcAddr: addresses[at] }));
  const instances = nodes.map(({ id }) =>
    fork(import.meta.filename, [JSON.stringify({ id, nodes, dataDir: path.join(folder, id) })]),
  );
  let jobs = 0;
  for (const instance of instances)
    instance.on('message', ({ id, job }) => {
      console.log(`${id} runs job ${job}`);
      jobs += 1;
      if (jobs === 3) {
        instance.kill('SIGKILL');
        console.log(`${id} is killed`);
      }
      if (jobs === 6) for (const each of instances) if (each.connected) each.disconnect();
    });
  const exits = await Promise.all(instances.map((instance) => once(instance, 'exit')));
  console.log(`${exits.filter(([code]) => code === 0).length} instances have stopped`);
  rmSync(folder, { recursive: true });
}

async function freeAddresses(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const addresses = servers.map((server) => `127.0.0.1:${server.address().port}`);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return addresses;
}

const [, , instance] = process.argv;
await (instance === undefined ? runDemo() : runInstance(JSON.parse(instance)));
