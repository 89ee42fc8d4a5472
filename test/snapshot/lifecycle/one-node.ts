/** A node's snapshot functions without the node: the test stands in for its core and log. */

import type { StateStore } from '../../../persistence/state-store.js';
import type { RowCounter } from '../../../persistence/state/cache/buffered-state-store.js';
import type { InstallSnapshot, InstallSnapshotResponse } from '../../../raft/messages.js';
import type { ChunkResult } from '../../../raft/replication/snapshots.js';
import type { RaftState } from '../../../raft/state.js';
import type { CreatorOptions, SnapshotHost } from '../../../snapshot/lifecycle/snapshot-host.js';
import type { Snapshots } from '../../../snapshot/lifecycle/snapshots.js';
import { createSnapshots } from '../../../snapshot/lifecycle/snapshots.js';
import type { SnapshotFile } from '../../../snapshot/snapshot-id.js';
import type { MemorySnapshotDisk } from '../../../apps/testing/memory/snapshot-directory.js';
import { memorySnapshotDisk } from '../../../apps/testing/memory/snapshot-directory.js';
import type { SnapshotStore } from '../../../snapshot/store.js';
import { Throttle } from '../../../snapshot/transfer/sender.js';
import { openContent } from '../../../store/snapshots.js';
import { written } from '../../support/contracts/state-store.js';
import { APPLIED, PLAIN, defer, rowsOf, stateOf, storeInMemory } from '../samples.js';
import { RARE_SNAPSHOTS } from '../../../apps/testing/memory/snapshots.js';

export interface OneNode {
  readonly snapshots: Snapshots;
  readonly store: SnapshotStore;
  readonly disk: MemorySnapshotDisk;
  /** The reported failures. */
  readonly failures: readonly string[];
  /** The snapshots that were reported as received. */
  readonly received: readonly SnapshotFile[];
  /** The receivers whose transfers were reported to the core as ended. */
  readonly ended: readonly string[];
  /** The indexes that the log was compacted to. */
  readonly compacted: readonly number[];
  /** The monotonic clock. */
  nowMs: number;
  /** The state is durable up to here at most. */
  durableIndex: number;
  /** Advances the state to `index`, and the log by `logBytes`; default: 10 bytes. */
  apply(index: number, logBytes?: number): Promise<void>;
  /** Applies `index`, and takes a snapshot. */
  take(index: number): Promise<SnapshotFile>;
  send(to: string): void;
  /** Makes a member known, which has the log up to `match`. */
  follow(id: string, match: number, isResponsive?: boolean, isSpare?: boolean): void;
  answer(answer: Pick<InstallSnapshotResponse, 'from' | 'snapshotId' | 'index'> & { offset?: number }): void;
  /** Stops, and closes the state, as a node does. */
  stop(): Promise<void>;
  /** Resolves with the answer. */
  receive(chunk: Pick<InstallSnapshot, 'snapshot' | 'chunk'>): Promise<ChunkResult>;
}

const TERM = 7;
const CALL = { to: 'n1', term: TERM, call: 1, round: 0 };

/** A leader whose log holds everything from the first entry on. */
export async function oneNode(
  creator: Partial<CreatorOptions> = {},
  rows = rowsOf(10, 100),
  after: (task: () => void) => void = defer,
  counter?: RowCounter,
): Promise<OneNode> {
  const disk = memorySnapshotDisk();
  const store = await storeInMemory(disk);
  const stateStore: StateStore = await stateOf(rows, { ...APPLIED, index: 1 });
  const failures: string[] = [];
  const received: SnapshotFile[] = [];
  const ended: string[] = [];
  const compacted: number[] = [];
  let taken: (answer: ChunkResult) => void = () => undefined;
  const log = { applied: 1, base: { index: 0, term: 0 }, lacksState: false };
  const state = {
    id: 'n1',
    term: TERM,
    now: 0,
    log,
    configuration: APPLIED.configuration,
    current: { role: 'leader', progress: new Map() },
    options: { random: () => 0.5, electionTicks: [10, 20] },
  };
  const host: SnapshotHost = {
    now: () => ({ logTimeMs: 0, wallClockOffsetMs: 0 }),
    calendarMs: () => 0,
    state: state as unknown as RaftState,
    clock: { nowMs: () => node.nowMs, after: (_, task) => (after(task), () => undefined) },
    compact(index, done) {
      compacted.push(index);
      defer(done);
    },
    drive: (action) =>
      action({
        chunkStored: (_, answer) => taken(answer),
        install: () => false,
        sendChunk: () => undefined,
        snapshotTransferEnded: (to) => void ended.push(to),
      }),
  };
  const nothing = (): void => undefined;
  const events = { created: nothing, sending: nothing, sent: nothing, restored: nothing };
  const snapshots = createSnapshots(
    {
      content: openContent({
        ...stateStore,
        persist: (done) =>
          stateStore.persist(({ index, term }) => done({ index: Math.min(index, node.durableIndex), term })),
      }),
      ...(counter && { rows: counter }),
      store,
      codec: PLAIN,
      throttle: new Throttle(1e9, 1e9),
      creator: { ...RARE_SNAPSHOTS.creator, trailingLogBytes: 0, ...creator },
      senders: RARE_SNAPSHOTS.senders,
      wallMs: () => 0,
      log: { base: 0, last: 1, bytes: 10 },
      events: {
        ...events,
        received: (file) => void received.push(file),
        failed: (what, error) => void failures.push(`${what}: ${error.message}`),
      },
    },
    host,
  );
  const none = { chunks: [], chunkResponses: [], snapshotTransfers: [] };
  async function apply(index: number, logBytes = 10): Promise<void> {
    await written(stateStore, { applied: { ...APPLIED, index }, puts: [], deletes: [] });
    log.applied = index;
    snapshots.applied({ index, term: APPLIED.term }, logBytes);
  }
  const node: OneNode = {
    nowMs: 0,
    durableIndex: Infinity,
    snapshots,
    store,
    disk,
    failures,
    received,
    ended,
    compacted,
    apply,
    async take(index) {
      await apply(index);
      return snapshots.take();
    },
    send: (to) => snapshots.handleReady({ ...none, snapshotTransfers: [{ to, atLeast: 1 }] }),
    follow: (id, match, isResponsive = true, isSpare = false) =>
      void state.current.progress.set(id, {
        match,
        contactTick: isResponsive ? 0 : -100,
        thrift: { spareFor: { entries: isSpare } },
      }),
    answer: (answer) =>
      snapshots.handleReady({
        ...none,
        chunkResponses: [{ type: 'installSnapshotResponse', ...CALL, offset: 0, ...answer }],
      }),
    stop() {
      snapshots.stop();
      return stateStore.close();
    },
    receive: (chunk) =>
      new Promise((resolve) => {
        taken = resolve;
        snapshots.handleReady({
          ...none,
          chunks: [{ type: 'installSnapshot', ...CALL, from: 'n2', ...chunk }],
        });
      }),
  };
  return node;
}
