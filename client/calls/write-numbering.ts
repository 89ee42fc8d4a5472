/** How one write gets, keeps and gives up its sequence number (`sequence-number.ts`). */

import type { ClientContext } from './context.js';
import { listWrittenKeys, type Operation } from './operation.js';
import type { SharedOperation } from './queued-call.js';
import type { AbandonedWrite, SequenceNumber } from './sequence-number.js';
import type { Sessions } from './session.js';

export class WriteNumbering {
  readonly sessions: Sessions;
  /**
   * Invariants:
   * - A write keeps its number while its session lasts. Even after a refusal, a proxy may have sent
   *   another copy that was applied.
   * - A call with a number in an open session never waits for a call without a number.
   */
  sequence: SequenceNumber | undefined;
  /** The write has been sent with its number, so the number can't be used for another command. */
  isUsed = false;
  /** When the latest attempt was about to be sent. */
  sentMs = 0;
  /** The jobs of a group share the number of the first. */
  group: SharedOperation | undefined;
  readonly #context: ClientContext;
  readonly #operation: Operation<unknown>;

  constructor(context: ClientContext, operation: Operation<unknown>) {
    const { name, spec, isPriority } = operation;
    // The grant of a chosen id rules out a late revocation only if they share a session. An admin's
    // change must not wait for a window that is full of throttled writes.
    const isUrgent =
      spec.rights === 'admin' || (name === 'grantLease' && (operation.claims?.length ?? 0) > 0);
    this.sessions = context.lanes[isPriority || isUrgent ? 'priority' : 'ordinary'].sessions;
    this.sequence = operation.undoes?.reuse();
    this.#context = context;
    this.#operation = operation;
  }

  /** The number for an attempt that is about to be sent; undefined if none is free. */
  take(clientId: number | undefined): SequenceNumber | undefined {
    this.sentMs = this.#context.clock.nowMs();
    // A release rules out the abandoned writes of its holder only from within their session.
    const { sessions } = this.#context.lanes.ordinary;
    if (this.#operation.isRelease === true && sessions.hasUnfenced) this.sequence ??= sessions.take();
    return (this.sequence ??= this.sessions.take(clientId));
  }

  /** A write waits only for lower numbers, so no two writes can wait for each other. */
  findAbandoned({ session, number }: SequenceNumber): AbandonedWrite | undefined {
    if (!session.hasAbandoned) return undefined;
    const lowest = Math.min(number, this.group?.sequence?.number ?? number);
    return session.findAbandoned(lowest, listWrittenKeys(this.#operation));
  }

  recordAnswer(): void {
    this.sequence?.session.recordUse(this.sentMs, this.sequence);
  }

  /** Called when the write ends, if one of its requests may still arrive. */
  leaveUnknown(isAnswered: boolean): void {
    const { sequence } = this;
    if (sequence === undefined) return;
    const { onUnknownOutcome } = this.#operation;
    if (onUnknownOutcome !== undefined) onUnknownOutcome(sequence);
    else if (!isAnswered)
      sequence.session.abandon((this.group?.sequence ?? sequence).number, listWrittenKeys(this.#operation));
  }

  /** Called when the write needs a new number. */
  drop(): void {
    const { sequence } = this;
    this.sequence = undefined;
    this.isUsed = false;
    this.leaveGroup();
    sequence?.release();
  }

  /** Called when the write has settled. Its batch may still read the number. */
  release(): void {
    this.leaveGroup();
    this.sequence?.release();
  }

  joinGroup(group: SharedOperation): void {
    this.group = group;
    group.sequence?.retain();
  }

  leaveGroup(): void {
    const { group } = this;
    this.group = undefined;
    group?.sequence?.release();
  }
}
