/**
 * Which commands may share an entry, and so a revision (`batch.ts`). Clients rely on a revision to
 * name one value of a key, so no two of them name the same key or job. The rules are part of the
 * format: an entry that breaks them is not decoded.
 */

import { supports } from '../kv/state-format.js';
import { keyIn } from '../queues/layout.js';
import type { Command, TxnCommand } from '../command.js';
import type { KeyOp } from '../operation.js';

/** What a command takes up in a batch. */
export interface Footprint {
  readonly keys: readonly string[];
  /**
   * An operation on a job also writes keys of queues that it does not name. So it shares no entry
   * with a command that names such a key.
   */
  readonly queueUse: 'jobs' | 'keys' | undefined;
}

const mayBeInQueue = (key: string): boolean => key.includes('queues/');

const ONE_KEY_OPS = new Set<Command['op']>(['set', 'delete', 'lock', 'unlock']);

/** Undefined if the command needs an entry of its own in a state of this format. */
export function findFootprint(command: Command, format: number): Footprint | undefined {
  const takesTxns = supports(format, 'batchedTxns');
  if (command.op === 'txn') return takesTxns ? findTxnFootprint(command) : undefined;
  const mayShare = command.op === 'increment' ? takesTxns : ONE_KEY_OPS.has(command.op);
  // A semaphore has several keys.
  if (!mayShare || !('key' in command) || 'permits' in command) return undefined;
  return { keys: [command.key], queueUse: mayBeInQueue(command.key) ? 'keys' : undefined };
}

/** A longer transaction has nothing to gain. */
const TXN_PARTS_MAX = 16;

function findTxnFootprint({ checks, ops }: TxnCommand): Footprint | undefined {
  if (checks.length + ops.length > TXN_PARTS_MAX) return undefined;
  const keys: string[] = [];
  let queueUse: Footprint['queueUse'];
  for (const op of ops) {
    if (op.op === 'enqueue' || op.op === 'complete') {
      queueUse = 'jobs';
      if (op.id !== undefined) keys.push(keyIn(op.key, 'records', op.id));
      continue;
    }
    // `publish` writes its key twice, and subscribers resume by the revision of a message.
    if (!isPlainWrite(op) || !('key' in op) || mayBeInQueue(op.key) || keys.includes(op.key))
      return undefined;
    keys.push(op.key);
  }
  for (const { key } of checks) {
    if (mayBeInQueue(key)) return undefined;
    keys.push(key);
  }
  return { keys, queueUse };
}

/** Others read or copy values, so their size says nothing of the work for their entry. */
function isPlainWrite(op: KeyOp): boolean {
  if (op.op === 'set') return op.value !== undefined && op.previous !== true;
  return op.op === 'increment' || (op.op === 'delete' && op.previous !== true);
}

/** What the commands of one batch have taken up. */
export class BatchKeys {
  readonly #keys = new Set<string>();
  #queueUse: Footprint['queueUse'];

  constructor(first?: Footprint) {
    if (first !== undefined) this.add(first);
  }

  get size(): number {
    return this.#keys.size;
  }

  /** Adds nothing and returns false if it conflicts. Keys are compared as the log has them. */
  add({ keys, queueUse = this.#queueUse }: Footprint): boolean {
    if (queueUse !== (this.#queueUse ?? queueUse)) return false;
    for (const key of keys) if (this.#keys.has(key.toWellFormed())) return false;
    for (const key of keys) this.#keys.add(key.toWellFormed());
    this.#queueUse = queueUse;
    return true;
  }
}
