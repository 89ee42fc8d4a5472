/** Claims share a batch of the state machine with the entries around them. */

import test from 'ava';
import { applyBatch, takeBatch } from '../../../state-machine/kv/apply.js';
import { FIRST_FORMAT } from '../../../state-machine/kv/state-format.js';
import type { Command } from '../../../state-machine/command.js';
import { MACHINE } from '../../../state-machine/machine.js';
import { factsOf, readFrom } from '../../../apps/testing/invariants/apply-to-rows.js';
import { TestQueue, job, key, set } from './test-queue.js';

const claim: Command = { op: 'claim', key, limit: 1, ttlMs: 1000 };

/** The first batch of these commands on a queue with two jobs: its results, and its entries. */
function applyFirstBatch(commands: readonly Command[], format?: number) {
  const queue = new TestQueue(format);
  queue.enqueue(job('first'), job('second'));
  const { rows, index } = queue.machine;
  const entries = commands.map((one, at) => ({ commands: [one], index: index + 1 + at, stampMs: 0 }));
  const begun: number[] = [];
  const facts = { ...factsOf(rows), onEntry: (at: number) => begun.push(at - index) };
  const { results } = readFrom(rows, applyBatch(MACHINE, takeBatch(MACHINE, entries), facts));
  const claimed = results
    .flat()
    .map((one) => (one.status === 'claimed' ? one.jobs.map(({ value }) => String(value)).join() : '-'));
  return { claimed, begun };
}

test('claims share a batch, and each sees those before it', (t) => {
  t.deepEqual(applyFirstBatch([claim, set('a', 'v'), claim, claim, set('b', 'v')]), {
    claimed: ['first', '-', 'second', '', '-'],
    begun: [1, 2, 3, 4, 5],
  });
});

test('a claim of state format 6 has a batch of its own', (t) => {
  t.deepEqual(applyFirstBatch([claim, set('a', 'v')], FIRST_FORMAT.queues).claimed, ['first']);
  t.deepEqual(applyFirstBatch([set('a', 'v'), claim], FIRST_FORMAT.queues).claimed, ['-']);
});
