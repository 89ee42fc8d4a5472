/** The dispatcher against a plain list of events, with slow consumers, compaction and snapshots. */

import { isDeepStrictEqual } from 'node:util';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { bytesOfKey, keyFromBytes } from '../../../api/byte-keys.js';
import { ServiceError } from '../../../api/service-error.js';
import type { ChangeEvent, Watch, WatchPosition, WatchQuery, WatchedKeys } from '../../../store/changes.js';
import { WatchIndex } from '../../../store/watches/watch-index.js';
import { Random } from '../../../apps/testing/random.js';
import { longTest } from '../../support/size.js';
import { ModelNode, type Write } from './model-node.js';

const BACKLOG_BYTES_MAX = 20_000;
/** In byte order. Two are not UTF-8. */
const KEYS = ['00', '61', '6161', '6162', '61ff', '62', '6261', '81', 'c3a9'].map((hex) =>
  keyFromBytes(Buffer.from(hex, 'hex')),
);

function isWatched(keys: WatchedKeys, key: string): boolean {
  if ('key' in keys) return key === keys.key;
  const bytes = bytesOfKey(key);
  if ('prefix' in keys) return bytes.indexOf(bytesOfKey(keys.prefix)) === 0;
  const { start = '', end } = keys.range;
  return bytes.compare(bytesOfKey(start)) >= 0 && (end === undefined || bytes.compare(bytesOfKey(end)) < 0);
}

function randomKeys(random: Random, keys: readonly string[]): WatchedKeys {
  const first = random.integer(0, keys.length - 1);
  const key = keys[first]!;
  const end = keys[random.integer(first + 1, keys.length)];
  return random.pick([{ key }, { prefix: random.chance(0.2) ? '' : key }, { range: { start: key, end } }]);
}

function isAfter({ revision, n }: ChangeEvent, { seen, n: seenN = 0 }: WatchPosition): boolean {
  return revision > seen + 1 || (revision > seen && n > seenN);
}

function textOf({ revision, n, of, change }: ChangeEvent, withPrevious = true): string {
  const values = [change.value, withPrevious ? change.replaced?.value : undefined];
  const texts = values.map((value) => value && Buffer.from(value.subarray(0, 8)).toString());
  return `${revision}.${n}/${of} ${change.kind} ${change.key} ${texts.join(' was ')}`;
}

interface Consumer {
  readonly watch: Watch;
  /** The chance that it reads in a step. */
  readonly pace: number;
  /** Reads once, and checks the result. */
  readonly read: (through?: number) => Promise<void>;
  isAwake: boolean;
  isReading: boolean;
}

class Run {
  readonly node = new ModelNode({ backlogBytesMax: BACKLOG_BYTES_MAX });
  readonly consumers = new Set<Consumer>();
  readonly faults: string[] = [];
  compacted = 0;
  readonly #random: Random;
  #pending: (() => void)[] = [];

  constructor(seed: number) {
    this.#random = new Random(seed);
    this.node.pageLength = () => this.#random.integer(1, 20);
    this.node.delay = () => new Promise((resolve) => this.#pending.push(resolve));
  }

  change(): void {
    const { node } = this;
    const random = this.#random;
    const entries = (keys = KEYS) => Array.from({ length: random.integer(1, 3) }, () => this.#writes(keys));
    if (node.awaitsSnapshot()) {
      if (random.chance(0.7)) return;
      node.skip({}, ...entries());
      node.setInstalling(false);
    } else if (random.chance(0.02)) node.setInstalling(true);
    else if (random.chance(0.03)) node.skip({ start: KEYS[2], end: KEYS[5] }, ...entries(KEYS.slice(2, 5)));
    else if (random.chance(0.03))
      node.floor = Math.max(node.floor, node.appliedIndex - random.integer(0, 60));
    else if (random.chance(0.2)) void this.#open();
    else node.apply(...entries());
    if (node.dispatcher.stats().backlogBytes > BACKLOG_BYTES_MAX)
      this.faults.push('the backlog is too large');
  }

  /** Lets some consumers read, and some reads of the state proceed. */
  async consume(isDraining: boolean): Promise<void> {
    const random = this.#random;
    for (const consumer of this.consumers) {
      if (consumer.isReading) continue;
      if (!isDraining && random.chance(0.01)) this.#close(consumer);
      else if (consumer.isAwake && (isDraining || random.chance(consumer.pace)))
        void consumer.read(random.chance(0.2) ? this.node.appliedIndex - random.integer(0, 5) : undefined);
    }
    const pending = random.shuffled(this.#pending);
    this.#pending = pending.splice(0, isDraining ? 0 : random.integer(0, 2));
    for (const proceed of pending) proceed();
    await nextTurn();
  }

  get isBusy(): boolean {
    return this.#pending.length > 0 || [...this.consumers].some(({ isAwake }) => isAwake);
  }

  #writes(keys: readonly string[]): Write[] {
    const random = this.#random;
    return Array.from({ length: random.integer(0, 4) }, () => {
      const value = String(random.integer(0, 9999)).padEnd(random.chance(0.1) ? 3000 : 0);
      return random.chance(0.2) ? [random.pick(keys)] : [random.pick(keys), value];
    });
  }

  async #open(): Promise<void> {
    const { node } = this;
    const random = this.#random;
    const query: WatchQuery = {
      ...randomKeys(random, KEYS),
      previous: random.chance(0.5),
      ...(random.chance(0.2) && { isVisible: (key: string) => key !== 'a' }),
    };
    const seen = Math.max(0, node.appliedIndex - random.pick([0, 0, 1, 5, 40]));
    const from = { seen, n: seen < node.appliedIndex ? random.integer(0, 2) : 0 };
    try {
      this.#add(await node.dispatcher.open(query, from), query, from);
    } catch (error) {
      const isCompacted = error instanceof ServiceError && error.code === 'revision-compacted';
      if (!isCompacted || seen >= node.floor) this.faults.push(`refused: ${String(error)}`);
    }
  }

  #add(watch: Watch, query: WatchQuery, from: WatchPosition): void {
    const received: string[] = [];
    const read = async (through = Infinity): Promise<void> => {
      consumer.isReading = true;
      const result = await watch.read(through);
      consumer.isReading = false;
      consumer.isAwake = watch.isReadable;
      if ('type' in result) {
        if (result.why !== 'revision-compacted' || result.seen >= this.node.floor)
          this.faults.push('cut off');
        this.compacted += 1;
        this.consumers.delete(consumer);
      } else {
        if (result.some(({ revision }) => revision > through)) this.faults.push('read too far');
        received.push(...result.map((event) => textOf(event)));
      }
      const position = 'type' in result ? result : watch.position;
      const expected = this.node.events
        .filter((event) => isAfter(event, from) && !isAfter(event, position))
        .filter(({ change: { key } }) => isWatched(query, key) && query.isVisible?.(key) !== false)
        .map((event) => textOf(event, query.previous));
      if (!isDeepStrictEqual(received, expected))
        this.faults.push(JSON.stringify({ query, received, expected }));
    };
    const pace = this.#random.pick([1, 1, 0.3, 0.02]);
    const consumer = { watch, pace, read, isAwake: watch.isReadable, isReading: false };
    watch.onReadable = () => (consumer.isAwake = true);
    this.consumers.add(consumer);
  }

  #close(consumer: Consumer): void {
    consumer.watch.close();
    this.consumers.delete(consumer);
  }
}

longTest('a watch has read exactly the events up to its position, whatever happens meanwhile', async (t) => {
  const totals = { events: 0, evictions: 0, compacted: 0 };
  for (let seed = 1; seed <= 20; seed += 1) {
    const run = new Run(seed);
    const { node } = run;
    for (let step = 0; step < 150 || node.awaitsSnapshot(); step += 1) {
      run.change();
      await run.consume(false);
    }
    while (run.isBusy) await run.consume(true);
    t.deepEqual(run.faults.slice(0, 1), [], `seed ${seed}`);
    for (const { watch } of run.consumers) t.deepEqual(watch.position, { seen: node.appliedIndex });
    const { events, evictions, ...rest } = node.dispatcher.stats();
    t.deepEqual(rest, { watches: run.consumers.size, lagging: 0, backlogBytes: 0 }, `seed ${seed}`);
    totals.events += events;
    totals.evictions += evictions;
    totals.compacted += run.compacted;
  }
  t.true(totals.events > 10_000 && totals.evictions > 50 && totals.compacted > 20, JSON.stringify(totals));
});

test('the index finds exactly the watches of a key, while watches come and go', (t) => {
  const random = new Random(1);
  const keys = Array.from({ length: 200 }, (_, at) => at.toString(4)).sort();
  const index = new WatchIndex<number>();
  const open: { id: number; watched: WatchedKeys; remove: () => void }[] = [];
  for (let id = 0; id < 6000; id += 1) {
    // The index grows and empties in turns.
    if (random.chance(id % 1000 < 400 ? 0.8 : 0.2)) {
      const watched = randomKeys(random, keys);
      const group = index.add(watched, id);
      open.push({ id, watched, remove: () => index.delete(group, id) });
    } else open.splice(random.integer(0, open.length - 1), 1)[0]?.remove();
    if (id % 10 > 0) continue;
    const key = random.pick(keys);
    const found = index.find(key).flatMap(({ members }) => [...members]);
    t.deepEqual(
      found.sort((one, other) => one - other),
      open.filter(({ watched }) => isWatched(watched, key)).map((watch) => watch.id),
    );
  }
});
