/** A store and its host as a dispatcher sees them, whose state is a plain list of all events. */

import { encodeKey, type KeyRange } from '../../../state-machine/kv/key-order.js';
import { blobRowOf, decodeHeader, encodeRecord } from '../../../state-machine/kv/layout/records.js';
import type { Row } from '../../../state-machine/kv/rows.js';
import type { EntryChanges } from '../../../state-machine/kv/working-set.js';
import type { KeyChange } from '../../../state-machine/kv/layout/version-rows.js';
import type { RaftState } from '../../../raft/state.js';
import { hasLostLeader } from '../../../membership/lifecycle/announce-address.js';
import type { ChangeEvent, WatchLimits } from '../../../store/changes.js';
import { Dispatcher } from '../../../store/watches/dispatcher.js';
import type { EventPage, PageRequest } from '../../../store/watches/event-store.js';
import { includes } from '../../../store/watches/watch-index.js';

/** Without a value, a delete. */
export type Write = readonly [key: string, value?: string];

export class ModelNode {
  appliedIndex = 0;
  isStopped = false;
  readonly host = this;
  readonly stateFormat = 5;
  readonly pendingDeletes = [];
  newestChange = { revision: 0, commandIndex: 0 };
  state = stateOf(1000);
  /** The changes up to this revision are compacted. */
  floor = 0;
  /** All events, with what they replaced. */
  readonly events: ChangeEvent[] = [];
  readonly dispatcher: Dispatcher;
  pageReads = 0;
  wakeCount = 0;
  /** The number of events in the next page. */
  pageLength = (): number => 1000;
  /** Every read of the state waits for this before and after it. */
  delay = (): Promise<void> => Promise.resolve();
  /** The regular task of the dispatcher. */
  tick: () => unknown = () => undefined;
  readonly #current = new Map<string, { readonly record: Buffer; readonly value: Buffer }>();
  readonly #replacedBlobs = new Map<Row, { readonly value: Buffer; readonly revision: number }>();
  #isInstalling = false;

  constructor(limits: Partial<WatchLimits> = {}) {
    this.dispatcher = new Dispatcher({
      store: this,
      limits: { max: 100_000, maxPerClient: 100_000, ...limits },
      readPage: (request) => this.#read(() => this.#page(request)),
      readBlobs: (records) => this.#read(() => this.#blobs(records)),
    });
    this.dispatcher.start();
  }

  readonly isAbandoned = (): boolean => false;
  readonly isCutOff = (): boolean => hasLostLeader(this);
  readonly awaitsSnapshot = (): boolean => this.#isInstalling;

  schedule(_intervalMs: number, task: () => unknown): () => void {
    this.tick = task;
    return () => undefined;
  }

  wakeTasks(): void {
    this.wakeCount += 1;
  }

  async whenApplied(): Promise<boolean> {
    await this.delay();
    return false;
  }

  /** Applies a batch of entries. */
  apply(...entries: readonly (readonly Write[])[]): void {
    this.dispatcher.applied(entries.map((writes) => this.#applyEntry(writes)));
  }

  /** Applies entries without handing over their changes, which are all within `range`. */
  skip(range: KeyRange, ...entries: readonly (readonly Write[])[]): void {
    for (const writes of entries) this.#applyEntry(writes);
    this.dispatcher.skipped(range);
  }

  /** While a snapshot is installed, the history looks empty. */
  setInstalling(isInstalling: boolean): void {
    this.#isInstalling = isInstalling;
  }

  #applyEntry(writes: readonly Write[]): EntryChanges {
    const revision = (this.appliedIndex += 1);
    if (writes.length > 0) this.newestChange = { revision, commandIndex: 0 };
    const changes = writes.map(([key, text], changeIndex): KeyChange => {
      const before = this.#current.get(key);
      const blobRow = before && blobRowOf(decodeHeader(before.record));
      if (blobRow !== undefined) this.#replacedBlobs.set(blobRow, { value: before!.value, revision });
      let change: KeyChange = { kind: 'delete', key, commandIndex: 0 };
      if (text === undefined) this.#current.delete(key);
      else {
        const value = Buffer.from(text);
        const record = encodeRecord({ revision, changeIndex, deadlineMs: 0 }, value);
        this.#current.set(key, { record, value });
        change = { ...change, kind: 'put', value };
      }
      const replaced = before && { replaced: { key, value: before.value, revision: 0 } };
      const position = { revision, n: changeIndex + 1, of: writes.length };
      this.events.push({ type: 'event', change: { ...change, ...replaced }, ...position });
      return { ...change, previous: before?.record ?? Buffer.alloc(0) };
    });
    return { revision, changes };
  }

  /** As on a real node, installing a snapshot takes longer than the end of a read. */
  async #read<T>(read: () => T): Promise<T> {
    await this.delay();
    const result = read();
    if (!this.#isInstalling) await this.delay();
    return result;
  }

  #page({ from: { seen, n = 0 }, withPrevious, group }: PageRequest): EventPage {
    this.pageReads += 1;
    if (this.#isInstalling)
      return { status: 'complete', events: [], erasedKeys: [], end: { seen: this.appliedIndex } };
    if (seen < this.floor)
      return { status: 'compacted', oldest: this.floor + 1, oldestEtcdRevision: (this.floor + 1) * 1024 };
    const later = this.events.filter(
      (event) => event.revision > seen + 1 || (event.revision > seen && event.n > n),
    );
    const page = later.slice(0, this.pageLength());
    const next = later[page.length];
    const events = page
      .filter(({ change }) => group === undefined || includes(group, encodeKey(change.key)))
      .map((event) => {
        const { replaced: _, ...plain } = event.change;
        return {
          encodedKey: encodeKey(plain.key),
          event: withPrevious ? event : { ...event, change: plain },
        };
      });
    const end = next === undefined ? { seen: this.appliedIndex } : { seen: next.revision - 1, n: next.n - 1 };
    return { status: 'complete', events, erasedKeys: [], end };
  }

  #blobs(records: readonly (Buffer | undefined)[]): ReadonlyMap<Row, Buffer | undefined> {
    const rows = records.flatMap((record) => (record && blobRowOf(decodeHeader(record))) ?? []);
    return new Map(
      rows.map((row) => {
        const { value, revision } = this.#replacedBlobs.get(row)!;
        return [row, revision > this.floor ? value : undefined];
      }),
    );
  }
}

/** The state of a follower that heard of its leader at that tick; it is now tick 1000. */
export function stateOf(leaderTick: number | undefined): RaftState {
  const current = { role: 'follower', leader: 'n2' };
  return {
    current,
    now: 1000,
    leaderTick,
    options: { electionTicks: [15, 30] },
    log: {},
  } as unknown as RaftState;
}
