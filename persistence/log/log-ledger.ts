/**
 * Tracks what is durable and what is in flight: an append, a compaction, or both, which complete in
 * the order of the calls. Shared by both implementations of the log store; a violation of the
 * contract throws and changes nothing.
 */

import type { HardState, Position } from '../../raft/entry.js';
import { compactedShape, resetShape, shapeAfter, type LogShape } from './log-shape.js';
import type { LogBatch } from '../log-store.js';

/** Must be called once the operation is durable. */
type Complete = () => void;
type Operation = 'append' | 'compact' | 'reset';

export class LogLedger {
  #durable: LogShape;
  /** The log once everything in flight is durable. */
  #next: LogShape;
  readonly #inFlight = new Set<Operation>();

  constructor(recovered: LogShape) {
    this.#durable = recovered;
    this.#next = recovered;
  }

  /** The durable log. */
  get shape(): LogShape {
    return this.#durable;
  }

  append(batch: LogBatch): Complete {
    this.#check('append');
    return this.#begin('append', shapeAfter(this.#next, batch));
  }

  compact(base: Position): Complete {
    this.#check('compact');
    compactedShape(this.#durable, base);
    return this.#begin('compact', compactedShape(this.#next, base));
  }

  reset(
    base: Position,
    given: HardState | undefined,
  ): { readonly hardState: HardState; readonly complete: Complete } {
    this.#check('reset');
    if (this.#inFlight.size > 0) throw new Error('reset was called while an operation was in flight');
    const after = resetShape(this.#durable, base, given);
    return { hardState: after.hardState, complete: this.#begin('reset', after) };
  }

  #check(what: Operation): void {
    if (this.#inFlight.has('reset')) throw new Error('the log is being reset');
    if (this.#inFlight.has(what)) throw new Error(`${what} was called before the previous call finished`);
  }

  #begin(what: Operation, after: LogShape): Complete {
    this.#next = after;
    this.#inFlight.add(what);
    return () => {
      this.#durable = after;
      this.#inFlight.delete(what);
    };
  }
}
