/**
 * Hints are the fields without which a command on jobs is still the same command. They are dropped
 * before state format 7, so a retry may have other ones than its first try.
 */

import type { Command } from './command.js';
import type { Branches } from './compare-txn.js';

const HINTS = ['worker', 'busy', 'traceparent', 'stack', 'isFull'];

const hasHints = (part: object): boolean => HINTS.some((name) => name in part);

function strip<Part extends object>(part: Part): Part {
  if (!hasHints(part)) return part;
  return Object.fromEntries(Object.entries(part).filter(([name]) => !HINTS.includes(name))) as Part;
}

function stripBranches<Txn extends Branches>(txn: Txn): Txn {
  const [taken, other] = [txn.then, txn.else].map((ops) =>
    ops.map((op) => (op.op === 'txn' ? stripBranches(op) : strip(op))),
  );
  return { ...txn, then: taken, else: other };
}

export function withoutHints<C extends Command>(update: C): C {
  if (update.op === 'claim') return strip(update);
  if (update.op === 'enqueue' || update.op === 'settle')
    return { ...strip(update), jobs: update.jobs.map(strip) };
  if (update.op === 'txn')
    return update.ops.some(hasHints) ? { ...update, ops: update.ops.map(strip) } : update;
  return update.op === 'compare-txn' ? { ...update, ...stripBranches(update) } : update;
}
