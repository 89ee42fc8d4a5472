/**
 * A watch that reads at its own pace, and resumes through other nodes. After every read, its events
 * must be exactly the model's changes between its last position and its new one.
 */

import { lastEtcdRevisionOf } from '../../../../state-machine/kv/layout/etcd-revision.js';
import { invariant } from '../../../../raft/invariant.js';
import { ServiceError } from '../../../../api/service-error.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import { FIRST_BATCH_KEYS_MAX } from '../../../../state-machine/kv/large-entries/deferred-deletes.js';
import type { ChangeEvent, Watch, WatchPosition, WatchQuery } from '../../../../store/changes.js';
import type { Change } from './model.js';
import { BULK, checkSame, describeWrite, pickKey, pickRevision, type HistoryParts } from './parts.js';

function isAfter({ revision, n }: Pick<Change, 'revision' | 'n'>, position: WatchPosition): boolean {
  return revision > position.seen + 1 || (revision === position.seen + 1 && n > (position.n ?? 0));
}

export class WatchClient {
  readonly #parts: HistoryParts;
  readonly #query: WatchQuery & ({ readonly key: string } | { readonly prefix: string });
  /** The longest pause between two reads; with a long one, the node drops the watch's queue. */
  readonly #pauseMs: number;
  #position: WatchPosition;
  /** Counts its connections; what an earlier one still returns is ignored. */
  #connection = 0;

  constructor(parts: HistoryParts, seen = pickRevision(parts)) {
    const { random, hasBulk } = parts;
    this.#parts = parts;
    const prefix = random.pick(hasBulk ? ['', 'h/', BULK.prefix, `${BULK.prefix}16`] : ['', 'h/a', 'h/b']);
    this.#query = {
      ...(random.chance(0.2) ? { key: pickKey(parts) } : { prefix }),
      previous: random.chance(0.6),
    };
    this.#pauseMs = random.pick([2, 10, 150]);
    this.#position = { seen };
  }

  /** Follows the changes through one node after another. */
  start(connections: number): void {
    const { cluster, random } = this.#parts;
    this.#connection += 1;
    if (connections === 0) return;
    const connection = this.#connection;
    random
      .pick(cluster.hostList)
      .arrive(
        ({ service }) =>
          void this.#follow(service, connection).catch((error: unknown) => cluster.fail(error)),
      );
    cluster.world.after(random.between(20, 300), () => this.start(connections - 1));
  }

  async #follow(service: StoreService, connection: number): Promise<void> {
    const { cluster, random, reached } = this.#parts;
    const openedAt = service.revision();
    const watch = await this.#open(service);
    if (watch === undefined) return;
    while (connection === this.#connection) {
      const read = watch.isReadable ? await watch.read() : [];
      const { position } = watch;
      // The model learns of an entry after the event in which a node has applied it.
      await this.#sleep(0);
      if (connection !== this.#connection) break;
      if ('type' in read) {
        this.#check([], read);
        if (read.why === 'revision-compacted') this.#checkCompacted(read);
        break;
      }
      this.#check(read, position);
      if (read.some(({ revision }) => revision <= openedAt)) reached('event from the history');
      this.#position = position;
      // The connection breaks in the middle of what was read.
      const last = read.length > 1 && random.chance(0.1) ? random.pick(read) : undefined;
      if (last !== undefined && last.n < last.of) {
        this.#position = { seen: last.revision - 1, n: last.n };
        break;
      }
      await this.#sleep(random.between(this.#pauseMs / 2, this.#pauseMs));
    }
    cluster.world.after(0, () => watch.close());
  }

  async #open(service: StoreService): Promise<Watch | undefined> {
    const from = this.#position;
    try {
      const watch = await service.openWatch(this.#query, { after: from.seen, n: from.n ?? 0 });
      if (from.n !== undefined) this.#parts.reached('watch resumed within a revision');
      return watch;
    } catch (error) {
      if (!(error instanceof ServiceError) || error.code === 'bad-request') throw error;
      await this.#sleep(0);
      if (error.code === 'revision-compacted') this.#checkCompacted(from);
      return undefined;
    }
  }

  #checkCompacted({ seen }: WatchPosition): void {
    const { cluster, model, reached } = this.#parts;
    invariant(
      model.mayLackChanges(lastEtcdRevisionOf(seen) + 1),
      () => `a watch after ${seen} ends as compacted, but that must be kept`,
    );
    reached('watch compacted');
    this.#connection += 1;
    this.#position = { seen: cluster.oracle.committed };
  }

  #check(events: readonly ChangeEvent[], to: WatchPosition): void {
    const { model, reached } = this.#parts;
    const query = this.#query;
    const from = this.#position;
    const what = `the watch ${JSON.stringify(query)} from ${JSON.stringify(from)} to ${JSON.stringify(to)}`;
    invariant(to.seen >= from.seen, () => `${what} goes back`);
    const expected = model.changes
      .slice(model.changes.findLastIndex((change) => !isAfter(change, from)) + 1)
      .filter((change) => !isAfter(change, to))
      .filter(({ key }) => ('key' in query ? key === query.key : key.startsWith(query.prefix)));
    // Before the upgrade, the history need not have previous values.
    const hasPrevious = (revision: number): boolean => query.previous === true && revision > model.upgradedAt;
    checkSame(
      what,
      events.map(({ change: { key, value, replaced }, revision, n, of }) => {
        const previous = hasPrevious(revision) || replaced !== undefined ? describeWrite(replaced) : '';
        return `${key}=${value && Buffer.from(value).toString()}@${revision} ${n}/${of} ${previous}`;
      }),
      expected.map(({ key, value, revision, n, previous: write }, at) => {
        const previous = hasPrevious(revision) || events[at]?.change.replaced ? describeWrite(write) : '';
        return `${key}=${value}@${revision} ${n}/${model.countChanges(revision)} ${previous}`;
      }),
    );
    if (events.length > 0) reached('event');
    if (events.some(({ change }) => change.replaced !== undefined)) reached('previous value');
    if (events.some(({ change, n }) => change.kind === 'delete' && n > FIRST_BATCH_KEYS_MAX))
      reached('event of a large delete');
  }

  #sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => void this.#parts.cluster.world.after(delayMs, resolve));
  }
}
