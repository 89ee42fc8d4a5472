/** Keeps the operations of a pipeline in order per key. */

import type { OrderKeys } from '../../api/failed-keys.js';
import { PIPELINE_TXN_READS_MAX } from '../../api/limits.js';
import { isReadOnly } from '../../state-machine/any-txn.js';
import type { PipelineOp } from './service.js';

export function orderKeysOf(op: PipelineOp): OrderKeys {
  if ('key' in op) return [op.key];
  const keys: string[] = [];
  for (const part of partsOf(op)) {
    if (!('key' in part) || typeof part.key !== 'string') return 'all';
    keys.push(part.key);
  }
  return keys;
}

/** Whether `op` only reads a few keys, and so needs no log entry. */
export function isKeyRead(op: PipelineOp): boolean {
  if (op.op !== 'txn' && op.op !== 'compare-txn') return op.op === 'get';
  if (!isReadOnly(op) || (op.op === 'txn' && op.checks.length > 0)) return false;
  const parts = partsOf(op);
  return parts.length <= PIPELINE_TXN_READS_MAX && parts.every((part) => 'key' in part);
}

/** Whether `op` is a transaction whose result may contain values. */
export function returnsValues(op: PipelineOp): boolean {
  return (
    !('key' in op) &&
    partsOf(op).some(
      (part) => ('previous' in part && part.previous === true) || ('op' in part && part.op === 'get'),
    )
  );
}

export function partsOf(op: PipelineOp): readonly object[] {
  if (op.op === 'txn') return [...op.checks, ...op.ops];
  return op.op === 'compare-txn' ? [...op.compares, ...op.then, ...op.else] : [op];
}

export interface PlacedOp {
  readonly op: PipelineOp;
  /** The operation's position in the pipeline. */
  readonly at: number;
}

/**
 * Splits a pipeline into rounds that run one after another. In a round, each key is either only
 * read or only written. An operation on a range gets a round of its own. So does a transaction that
 * writes and returns values, because their size is known only after it has run.
 */
export function splitIntoRounds(ops: readonly PipelineOp[]): PlacedOp[][] {
  const isAlone = (op: PipelineOp): boolean =>
    !('key' in op) && (orderKeysOf(op) === 'all' || returnsValues(op));
  if (ops.every(isKeyRead) || ops.every((op) => !isKeyRead(op) && !isAlone(op)))
    return [ops.map((op, at) => ({ op, at }))];
  const rounds: PlacedOp[][] = [];
  const last = new Map<string, { readonly round: number; readonly isRead: boolean }>();
  let firstOpen = 0;
  ops.forEach((op, at) => {
    const keys = orderKeysOf(op);
    const isRead = isKeyRead(op);
    if (keys === 'all' || (!isRead && returnsValues(op))) {
      firstOpen = rounds.push([{ op, at }]);
      return;
    }
    let round = firstOpen;
    for (const key of keys) {
      const before = last.get(key);
      if (before !== undefined) round = Math.max(round, before.round + Number(before.isRead !== isRead));
    }
    for (const key of keys) last.set(key, { round, isRead });
    (rounds[round] ??= []).push({ op, at });
  });
  return rounds;
}

/**
 * Cuts a round into pieces that share no key, and so may run in any order. A piece ends at the
 * first possible point after `size` operations.
 */
export function cutIntoPieces(round: readonly PlacedOp[], size: number): (readonly PlacedOp[])[] {
  if (round.length <= size) return [round];
  // No operation here is on a range, since those get rounds of their own.
  const keysAt = round.map(({ op }) => orderKeysOf(op));
  const lastAt = new Map<string, number>();
  keysAt.forEach((keys, at) => {
    for (const key of keys) lastAt.set(key, at);
  });
  const pieces: (readonly PlacedOp[])[] = [];
  let [first, last] = [0, 0];
  keysAt.forEach((keys, at) => {
    for (const key of keys) last = Math.max(last, lastAt.get(key) ?? at);
    if (at < round.length - 1 && (at < last || at + 1 - first < size)) return;
    pieces.push(round.slice(first, at + 1));
    first = at + 1;
  });
  return pieces;
}
