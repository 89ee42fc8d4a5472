/**
 * Verifies that all nodes have the same state. The leader regularly proposes a mark; each voter,
 * when it has applied it, proposes the checksum of its state at that point
 * (`state-machine/kv/hash-chain.ts`). All nodes see the same attestations in the same order: a node
 * that differs from the majority stops, and is restored at its next start. If no majority agrees,
 * all nodes stop.
 */

import { encodeCommand } from '../../../state-machine/codec/commands.js';
import type { ChainHash } from '../../../state-machine/kv/hash-chain.js';
import type { AttestCommand } from '../../../state-machine/kv/commands/command.js';
import { voters, type NodeId } from '../../../membership/configuration.js';
import { majority } from '../../../membership/quorum.js';
import { StorageError } from '../../../persistence/errors.js';
import type { StateMarker } from '../../../persistence/state/state-marker.js';
import type { Index } from '../../../raft/entry.js';
import type { AppliedEntry } from '../../../store/store.js';
import type { Node } from '../node.js';
import { NEXT_INTERVAL, UNTIL_CHANGE } from '../scheduler.js';

/** The interval of marks, if something was written. */
export const MARK_EVERY_MS = 10_000;
/** Marks that wait for attestations; older ones are dropped. */
const MARKS_MAX = 8;

export interface VerificationParts {
  readonly node: Node;
  /** Whether a trial restore of the backups needs the hashes, even those of a single voter. */
  readonly isArchived: boolean;
  /** Proposes the command through the leader; failures are ignored. */
  readonly propose: (command: AttestCommand | { readonly op: 'mark' }) => void;
  readonly events: {
    /** Other nodes differ from the majority, to which this one belongs. */
    differ(nodes: readonly NodeId[], index: Index): void;
    /** This node's state must not be used any more: the process exits. */
    unusable(mark: StateMarker & { readonly kind: 'diverged' | 'disputed' }): void;
  };
}

interface Mark {
  readonly index: Index;
  readonly own: ChainHash;
  readonly attested: Map<NodeId, ChainHash>;
  settled: boolean;
}

export class Verification {
  readonly #parts: VerificationParts;
  /**
   * The log's last index at startup. A mismatch at an earlier mark stops no node, since all nodes
   * may have replayed the log to the same new result. Instead, this node asks for a new mark.
   */
  readonly #from: Index;
  #marks: Mark[] = [];
  #replayed: Pick<Mark, 'index' | 'own'> | undefined;
  #needsMark = false;

  constructor(parts: VerificationParts) {
    this.#parts = parts;
    this.#from = parts.node.state.log.lastIndex;
  }

  /** On the leader, proposes marks from now on, until the node stops. */
  start(everyMs = MARK_EVERY_MS): void {
    this.#parts.node.schedule(everyMs, () => this.#proposeMark());
  }

  applied(applied: readonly AppliedEntry[]): void {
    for (const { entry, results } of applied) {
      // These commands are never batched with others.
      const [result] = results;
      if (result?.status === 'marked') this.#onMark(entry.index, result.chain);
      else if (result?.status === 'attested') this.#onAttestation(result);
    }
  }

  async #proposeMark(): Promise<number> {
    const { node, isArchived, propose } = this.#parts;
    if (this.#needsMark) {
      propose({ op: 'mark' });
      return NEXT_INTERVAL;
    }
    if (node.raftStatus.role !== 'leader' || (this.#voters().length < 2 && !isArchived)) return UNTIL_CHANGE;
    const hash = await node.store.metadata.hash();
    const isUnchanged = this.#marks.at(-1)?.own === hash;
    if (isUnchanged || node.isStopped) return UNTIL_CHANGE;
    await node.propose(encodeCommand({ op: 'mark' }));
    return NEXT_INTERVAL;
  }

  #onMark(index: Index, own: ChainHash): void {
    if (index <= this.#from) {
      this.#replayed = { index, own };
      return;
    }
    this.#needsMark = false;
    const { node, propose } = this.#parts;
    this.#marks = [...this.#marks, { index, own, attested: new Map(), settled: false }].slice(-MARKS_MAX);
    const { id } = node.state;
    if (this.#voters().includes(id)) propose({ op: 'attest', node: id, index, chain: own });
  }

  #onAttestation({ node, index, chain }: Omit<AttestCommand, 'op'>): void {
    if (index === this.#replayed?.index && chain !== this.#replayed.own) this.#needsMark = true;
    const mark = this.#marks.find((one) => one.index === index);
    if (mark === undefined) return;
    mark.attested.set(node, chain);
    this.#compare(mark);
  }

  #compare(mark: Mark): void {
    const voterIds = this.#voters();
    const needed = majority(voterIds.length);
    const counts = new Map<ChainHash, number>();
    for (const [id, chain] of mark.attested) {
      if (voterIds.includes(id)) counts.set(chain, (counts.get(chain) ?? 0) + 1);
    }
    const most = Math.max(0, ...counts.values());
    const waiting = voterIds.filter((id) => !mark.attested.has(id)).length;
    const agreed = [...counts].find(([, count]) => count >= needed)?.[0];
    const { events } = this.#parts;
    if (agreed === undefined) {
      if (most + waiting >= needed) return;
      const states = [...mark.attested].map(([id, chain]) => `${id} ${chain}`).join(', ');
      const what = `the nodes' states differ at index ${mark.index}, and there is no majority to decide which is correct (${states})`;
      events.unusable({ kind: 'disputed', what });
    } else if (agreed !== mark.own) {
      const what = `this node's state differs from the majority's at index ${mark.index} (${mark.own}, not ${agreed})`;
      events.unusable({ kind: 'diverged', what, index: mark.index });
    } else if (!mark.settled) {
      const others = [...mark.attested].flatMap(([id, chain]) => (chain === agreed ? [] : [id]));
      if (others.length > 0) events.differ(others, mark.index);
      mark.settled = waiting === 0;
    }
  }

  #voters(): readonly NodeId[] {
    return voters(this.#parts.node.configuration);
  }
}

/** The error with which the process exits. */
export function unusableState({ kind, what }: Pick<StateMarker, 'kind' | 'what'>): StorageError {
  if (kind === 'disputed') {
    const rest = 'this node and the others are stopping; an operator must choose the correct state';
    return new StorageError('damaged', `${what}: ${rest}`, undefined, 'state');
  }
  const rest = 'the node is stopping; at its next start it will copy the state from the leader';
  return new StorageError('recoverable', `${what}: ${rest}`, undefined, 'state');
}
