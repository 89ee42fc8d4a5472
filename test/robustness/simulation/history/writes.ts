/** The writes of the history workload. The model learns their effects from the log. */

import { TXN_OPS_MAX } from '../../../../api/limits.js';
import { etcdRevisionOf } from '../../../../state-machine/kv/layout/etcd-revision.js';
import type { KeyOp } from '../../../../state-machine/operation.js';
import { FIRST_BATCH_KEYS_MAX } from '../../../../state-machine/kv/large-entries/deferred-deletes.js';
import { invariant } from '../../../../raft/invariant.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import { BLOB_VALUE_BYTES } from '../../../../apps/testing/cluster/settings.js';
import type { NodeStore } from '../../../../store/node-store.js';
import { BULK, COUNTER, KEYS, bulkKey, pickKey, pickRevision, type HistoryParts } from './parts.js';
import { readCurrentKeys, readCurrentPage, readPastKeys } from './reads.js';
import { WatchClient } from './watches.js';

/** Shorter than a continuation of a large delete, which takes a read and a write of the disk. */
const POLL_MS = 0.1;
const POLLS = 300;
/** About the pause between two purges. */
const PENDING_POLL_MS = 15;
const PENDING_POLLS = 16;
/** Each one, with the writes before it, costs about as much as the rest of a run. */
const LARGE_DELETES_MAX = 2;

export class Writes {
  readonly #parts: HistoryParts;
  readonly #blobShare: number;
  #values = 0;
  #largeDeletes = 0;

  constructor(parts: HistoryParts, blobShare: number) {
    this.#parts = parts;
    this.#blobShare = blobShare;
  }

  write(then: () => void): void {
    const { random, ask } = this.#parts;
    const roll = random.next();
    const set = this.#set(random.pick(KEYS));
    const others = Array.from({ length: 3 }, () => this.#set(random.pick(KEYS)));
    const key = pickKey(this.#parts);
    if (roll < 0.35) ask((service) => service.update(set), then);
    else if (roll < 0.4) ask((service) => service.update({ op: 'expire', key }), then);
    else if (roll < 0.55) ask((service) => service.update({ op: 'delete', key }), then);
    else if (roll < 0.7) ask((service) => service.pipeline(others, 'linearizable'), then);
    else if (roll < 0.75) ask((service) => service.update({ op: 'delete-prefix', prefix: 'h/a' }), then);
    else if (roll < 0.88)
      ask(
        (service) => transact(service, [set, { op: 'delete', start: 'h/a/', end: 'h/c' }, ...others]),
        then,
      );
    else this.#increment(then);
  }

  #increment(then: () => void): void {
    const { random, model, ask, reached } = this.#parts;
    const by = random.integer(1, 9);
    ask(
      (service) => service.update({ op: 'increment', key: COUNTER, by }),
      (answer) => {
        if (answer.type === 'done') {
          const { revision, value: counter } = answer.value;
          const isWritten = model
            .changesOf(COUNTER)
            .some((change) => change.revision === revision && change.value === String(counter));
          invariant(
            isWritten,
            () => `an increment answers ${counter} at ${revision}, which the counter was not`,
          );
          reached('increment');
        }
        then();
      },
    );
  }

  compact(then: () => void): void {
    const { random, ask, reached } = this.#parts;
    const at = etcdRevisionOf({ revision: pickRevision(this.#parts), commandIndex: random.pick([0, 0, 1]) });
    const isPhysical = random.chance(0.3);
    ask(
      (service) => service.compact(at, isPhysical),
      ({ type }) => {
        if (type === 'done') reached('compaction');
        then();
      },
    );
  }

  /** Adds keys to the large range, or deletes it once it is nearly full. */
  fillOrDelete(then: () => void): void {
    const { random, model, ask } = this.#parts;
    if (this.#largeDeletes === LARGE_DELETES_MAX) return;
    const missing = Array.from({ length: BULK.keys }, (_, number) => bulkKey(number)).filter(
      (key) => model.get(key, Infinity) === undefined,
    );
    if (missing.length > BULK.keys / 20) {
      const value = Buffer.from(this.#nextValue());
      const ops = missing.slice(0, TXN_OPS_MAX).map((key) => ({ op: 'set', key, value }) as const);
      ask((service) => transact(service, ops), then);
      return;
    }
    this.#largeDeletes += 1;
    // The transaction sets a key again that its continuations pass.
    const ops: KeyOp[] = [
      { op: 'delete', start: BULK.prefix, end: BULK.end },
      this.#set(bulkKey(random.integer(FIRST_BATCH_KEYS_MAX, BULK.keys))),
      this.#set(random.pick(KEYS)),
    ];
    if (random.chance(0.5)) ask((service) => transact(service, ops), then);
    else ask((service) => service.update({ op: 'delete-prefix', prefix: BULK.prefix }), then);
    this.#interrupt(this.#parts.cluster.hostList, POLLS);
    this.#disturbPurges(PENDING_POLLS);
  }

  /** Reads, writes and watches the range of a pending delete, and kills some nodes. */
  #disturbPurges(polls: number): void {
    const parts = this.#parts;
    const { cluster, model, random, reached } = parts;
    if (polls === 0) return;
    cluster.world.after(PENDING_POLL_MS, () => this.#disturbPurges(polls - 1));
    if (model.earlyPurges > 0) reached('write into a pending delete');
    const host = random.pick(cluster.hostList);
    const pending = (host.node?.store as NodeStore | undefined)?.pendingDeletes[0];
    if (!host.isUp || pending === undefined) return;
    const key = bulkKey(random.integer(0, BULK.keys));
    const before = pending.revision - 1;
    const ignore = (): void => undefined;
    reached('read beside a pending delete');
    readCurrentKeys(parts, [key, bulkKey(BULK.keys - 1)], host);
    readCurrentPage(parts, host, { limit: 1, count: true });
    readPastKeys(parts, ignore, [key], { revision: before });
    const roll = random.next();
    if (roll < 0.1) {
      cluster.crash(host);
      reached('crash during a pending delete');
      cluster.world.after(random.between(1, 100), () => cluster.restart(host));
    } else if (roll < 0.3) new WatchClient(parts, before).start(2);
    else parts.ask((service) => service.update(this.#set(key)), ignore);
  }

  /** Reads through the nodes that are between two batches, and kills some of them. */
  #interrupt(hosts: readonly Host[], polls: number): void {
    const { cluster, random, reached } = this.#parts;
    if (polls === 0 || hosts.length === 0) return;
    const keys = [bulkKey(0), bulkKey(BULK.keys - 1), random.pick(KEYS)];
    // The disk shows a continuation only some time after readers could see it.
    for (const host of hosts.filter(isApplying)) readCurrentKeys(this.#parts, keys, host);
    const caught = hosts.filter((host) => host.isUp && host.disk.hasUnfinishedEntry && random.chance(0.8));
    for (const host of caught) {
      if (random.chance(0.6)) {
        cluster.crash(host);
        if (host.disk.hasUnfinishedEntry) reached('crash between batches');
        cluster.world.after(random.between(1, 100), () => cluster.restart(host));
        continue;
      }
      reached('read between batches');
      readCurrentPage(this.#parts, host);
    }
    const others = hosts.filter((host) => !caught.includes(host));
    cluster.world.after(POLL_MS, () => this.#interrupt(others, polls - 1));
  }

  #nextValue(): string {
    this.#values += 1;
    return `v${this.#values}`;
  }

  #set(key: string): { readonly op: 'set'; readonly key: string; readonly value: Buffer } {
    const bytes = this.#parts.random.chance(this.#blobShare) ? BLOB_VALUE_BYTES : 0;
    return { op: 'set', key, value: Buffer.from(this.#nextValue().padEnd(bytes, '.')) };
  }
}

function isApplying({ node }: Host): boolean {
  return node !== undefined && node.state.log.commit > node.appliedIndex;
}

function transact(service: StoreService, then: readonly KeyOp[]): Promise<unknown> {
  return service.update({ op: 'compare-txn', compares: [], then, else: [] });
}
