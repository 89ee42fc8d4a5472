/** The snapshots of a toy cluster: files that can be sent to any node, each in one chunk. */

import type { NodeId } from '../../membership/configuration.js';
import { invariant } from '../../raft/invariant.js';
import type { Index, Position } from '../../raft/entry.js';
import type { SnapshotChunk } from '../../raft/messages.js';
import type { Ready } from '../../raft/ready.js';
import { snapshotAt } from '../../raft/log/configurations.js';
import type { Node, ToySnapshot } from './toy-node.js';

/** Every snapshot that was ever sent, by its file. */
export type SentSnapshots = Map<string, ToySnapshot>;

/** A snapshot of what is applied. */
export function takeSnapshot({ id, applied, disk, raft }: Node): void {
  const last = applied.at(-1);
  if (last === undefined) throw new Error(`${id} has applied nothing`);
  disk.snapshot = { ...snapshotAt(raft.state, last.index), applied: [...applied] };
}

/** Compacts the log up to `index`. */
export function compactTo({ raft, disk }: Node, index: Index): void {
  const base = raft.compact(index);
  if (base === undefined) return;
  disk.entries = disk.entries.slice(base.index - disk.base.index);
  disk.base = base;
}

/** The only chunk of a pretend file, named after its creator and position. */
export function chunkOf(creator: NodeId, { index, term }: Position): SnapshotChunk {
  const whole = { bytesTotal: 1, offset: 0, data: new Uint8Array(1), checksum: 0 };
  return { snapshotId: `${creator}-${index}@${term}`, ...whole };
}

/** Does the snapshot work of a `Ready`. Returns whether there was any. */
export function handleSnapshots(node: Node, ready: Ready, sent: SentSnapshots): boolean {
  const { snapshotTransfers, chunks, chunkResponses, install } = ready;
  const { raft } = node;
  for (const { to, atLeast } of snapshotTransfers) begin(node, to, atLeast, sent);
  for (const message of chunks) {
    const snapshot = sent.get(message.chunk.snapshotId);
    invariant(snapshot !== undefined, `there is no snapshot ${message.chunk.snapshotId}`);
    if (!raft.install(snapshot, message)) raft.chunkStored(message, { offset: message.chunk.bytesTotal });
  }
  for (const { from, index } of chunkResponses)
    if (index > 0 && node.transfers.delete(from)) raft.snapshotTransferEnded(from);
  if (install !== undefined) restore(node, install, sent);
  return snapshotTransfers.length + chunks.length + chunkResponses.length > 0 || install !== undefined;
}

function begin(node: Node, to: NodeId, atLeast: Index, sent: SentSnapshots): void {
  const { raft, disk } = node;
  // The receiver's log may start later than this one.
  if (disk.snapshot === undefined || disk.snapshot.index < atLeast) takeSnapshot(node);
  const { snapshot } = disk;
  invariant(snapshot !== undefined, `${node.id} has no snapshot`);
  if (snapshot.index < atLeast) {
    raft.snapshotTransferEnded(to);
    return;
  }
  node.transfers.set(to, { term: raft.state.term, snapshot });
  const chunk = chunkOf(node.id, snapshot);
  sent.set(chunk.snapshotId, snapshot);
  raft.sendChunk(to, snapshot, chunk);
}

function restore(node: Node, { index, term }: Position, sent: SentSnapshots): void {
  const received = [...sent.values()].find((snapshot) => snapshot.index === index && snapshot.term === term);
  invariant(received !== undefined, `${node.id} installs a snapshot that was never sent`);
  node.disk.snapshot = received;
  node.applied = [...received.applied];
  // A snapshot does not show whether they were applied.
  for (const waiting of node.waiting.keys()) if (waiting <= index) node.waiting.delete(waiting);
  node.raft.installed();
}
