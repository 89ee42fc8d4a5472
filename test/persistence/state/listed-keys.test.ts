/** Listings from the cache, against a model, and with planted faults that the model must find. */

import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import test from 'ava';
import { memoryStateDisk, openMemoryStateStore } from '../../../apps/testing/memory/state-store.js';
import { Random } from '../../../apps/testing/random.js';
import { KEY_ROWS } from '../../../state-machine/kv/rows.js';
import { BufferedStateStore } from '../../../persistence/state/cache/buffered-state-store.js';
import { ScanPage } from '../../../persistence/state/range.js';
import type { Range, Scan, StateRow, StateStore } from '../../../persistence/state-store.js';
import { appliedAt, batchOf } from '../../support/contracts/state-store.js';
import { bySize, longTest } from '../../support/size.js';

const KIB = 1024;
const LISTING = { ...KEY_ROWS, limit: Infinity, bytesMax: Infinity, isListing: true };
const keyAt = (at: number): string => `k${String(at).padStart(4, '0')}`;
const keysBelow = (count: number): string[] => Array.from({ length: count }, (_, at) => keyAt(at));

/** A store and its model. Nothing ends until the test runs its task, and each read is checked. */
class Harness {
  readonly tasks: (() => void)[] = [];
  engineScans = 0;
  isChanging = false;
  readonly #store: StateStore;
  #model = new Map<string, string>();
  #index = 0;

  constructor(cacheBytes: number, isLikelyRead = false, Store = BufferedStateStore) {
    const defer = (task: () => void): void => void this.tasks.push(task);
    const engine = openMemoryStateStore({ disk: memoryStateDisk(), defer });
    // As a real engine does, it takes its view at once, and visits the rows later.
    const scan: StateStore['scan'] = (range, done) => {
      this.engineScans += 1;
      const { visit: _, ...bounds } = range;
      engine.scan(bounds, ({ entries, more, applied }) => {
        const page = new ScanPage(range);
        for (const row of entries) page.take(row);
        defer(() => done({ entries: page.entries, more: more || page.more, applied }));
      });
    };
    const after = (_delayMs: number, task: () => void): (() => void) => {
      let isCancelled = false;
      defer(() => (isCancelled ? undefined : task()));
      return () => void (isCancelled = true);
    };
    this.#store = new Store(
      { ...engine, scan },
      {
        ...{ pendingBytesMax: 400, pendingRowsMax: 20, delayMs: 200, flushBytes: 200, flushRows: 10 },
        ...{ cacheBytes, isLikelyRead: () => isLikelyRead, timers: { soon: defer, after } },
      },
    );
  }

  settle(): void {
    while (this.tasks.length > 0) this.tasks.shift()!();
  }

  write(puts: readonly string[], deletes: readonly string[] = [], valueBytes = 0): void {
    const value = String(this.#index + 1).padEnd(valueBytes);
    const batch = batchOf(this.#index + 1, Object.fromEntries(puts.map((key) => [key, value])), deletes);
    this.isChanging = true;
    this.#store.write(batch, () => {
      for (const key of deletes) this.#model.delete(key);
      for (const key of puts) this.#model.set(key, value);
      this.#endChange();
    });
  }

  /** Replaces the content, as an installed snapshot does. */
  restore(keys: readonly string[]): void {
    const value = String(this.#index + 1);
    const rows = keys.map((key): StateRow => [key, Buffer.from(value)]);
    const finished = (): void => {
      this.#model = new Map(keys.map((key) => [key, value]));
      this.#endChange();
    };
    this.isChanging = true;
    this.#store.beginRestore((restore) =>
      restore.write(rows, () => restore.finish(appliedAt(this.#index + 1), finished)),
    );
  }

  #endChange(): void {
    this.#index += 1;
    this.isChanging = false;
  }

  get(key: string): void {
    const expected = this.#model.get(key);
    this.#store.getMany([key], ([value]) => assert.equal(value?.toString(), expected));
  }

  /** @param visitsMax if given, the rows go to a visitor, which refuses those after that many */
  list(range: Range, visitsMax?: number): void {
    const { gte = '', gt = '', lt = '', limit, bytesMax } = range;
    const keys = [...this.#model.keys()].filter((key) => key >= gte && key > gt && key < lt).sort();
    const rows: string[] = [];
    let bytes = 0;
    for (const key of range.reverse === true ? keys.reverse() : keys) {
      if (rows.length === limit || rows.length === visitsMax || (bytes > 0 && bytes >= bytesMax)) break;
      rows.push(key + this.#model.get(key)!);
      bytes += rows.at(-1)!.length;
    }
    const expected = [rows.join(), rows.length < keys.length, this.#index];
    const visited: StateRow[] = [];
    const visit = (row: StateRow): boolean => visited.length !== visitsMax && visited.push(row) > 0;
    this.#store.scan(visitsMax === undefined ? range : { visit, ...range }, (scan: Scan) => {
      const found = [...scan.entries, ...visited].map(([key, value]) => key + value.toString());
      assert.deepEqual([found.join(), scan.more, scan.applied.index], expected);
    });
  }

  /** Lists the first keys in pages, and returns how many of those the engine has answered. */
  listPages(keys: number, limit: number): number {
    this.settle();
    const before = this.engineScans;
    for (let at = 0; at < keys; at += limit) {
      this.list({ ...LISTING, gte: keyAt(at), limit });
      this.settle();
    }
    return this.engineScans - before;
  }
}

function runHistory(seed: number, Store = BufferedStateStore): void {
  const random = new Random(seed);
  const harness = new Harness(random.pick([32 * KIB, 256 * KIB]), random.chance(0.5), Store);
  const { tasks } = harness;
  // The last row is no key, and the one before it is the end of a span.
  const keys = [...keysBelow(random.pick([4, 12])), `${keyAt(2)}\0`, 'm'];
  const drawKeys = (share: number): string[] => keys.filter(() => random.chance(share));
  const drawRange = (): Range => ({
    ...LISTING,
    ...(random.chance(0.5) && { [random.pick(['gte', 'gt'])]: random.pick(keys) }),
    ...(random.chance(0.4) && { lt: random.pick([...keys, 'z']) }),
    limit: random.pick([0, 1, 3, Infinity]),
    bytesMax: random.pick([0, 14, Infinity, Infinity]),
    reverse: random.chance(0.05),
  });
  for (let step = 0; step < 300; step += 1) {
    if (tasks.length > 0 && random.chance(0.65)) tasks.splice(random.integer(0, tasks.length - 1), 1)[0]!();
    else if (random.chance(0.1)) harness.get(random.pick(keys));
    else if (harness.isChanging || random.chance(0.6))
      harness.list(drawRange(), random.chance(0.3) ? random.integer(0, 5) : undefined);
    else if (random.chance(0.15)) harness.restore(drawKeys(0.6));
    else harness.write(drawKeys(0.2), drawKeys(0.1), random.pick([0, 0, 0, 1500]));
  }
  harness.settle();
}

/** A range reaches beyond the keys, writes outgrow a span, and a scan is longer than a span. */
function runLongRanges(Store = BufferedStateStore): void {
  const harness = new Harness(16 * KIB * KIB, true, Store);
  for (const rows of [[], ['m']]) {
    harness.write(rows);
    harness.settle();
    harness.list({ ...LISTING, lt: 'z' });
    harness.settle();
  }
  harness.listPages(1, Infinity);
  harness.write(keysBelow(2100));
  for (const limit of [1000, Infinity, 1000]) harness.listPages(2100, limit);
}

test('listings match a model, however they interleave with writes, flushes and restores', (t) => {
  for (let seed = 1; seed <= bySize({ short: 20, long: 300 }); seed += 1)
    t.notThrows(() => runHistory(seed), `seed ${seed}`);
  t.notThrows(() => runLongRanges());
});

test('a repeated listing needs no scan of the engine, even after writes', (t) => {
  const harness = new Harness(256 * KIB, true);
  harness.write(keysBelow(30));
  t.deepEqual([harness.listPages(30, 10), harness.listPages(30, 7)], [3, 0]);
  harness.write([keyAt(3), `${keyAt(4)}a`], [keyAt(20)]);
  t.is(harness.listPages(30, 10), 0);
});

test('values are cached by their second listing, unless they or their names lack room', (t) => {
  const countScans = (cacheBytes: number, keys: number, valueBytes: number): number[] => {
    const harness = new Harness(cacheBytes);
    harness.write(keysBelow(keys), [], valueBytes);
    return [1, 2, 3].map(() => harness.listPages(keys, keys / 2));
  };
  t.deepEqual(countScans(64 * KIB, 20, 1), [2, 2, 0]);
  t.deepEqual(countScans(64 * KIB, 100, 1), [2, 2, 2]);
  t.deepEqual(countScans(64 * KIB, 20, 2000), [2, 2, 2]);
  t.deepEqual(countScans(0, 20, 1), [2, 2, 2]);
});

/** Each replaces a text of the compiled product. */
const FAULTS: Readonly<Record<string, readonly [original: string, replacement: string]>> = {
  'a new key is missed': ['span.keys.splice(at, 0, key);', ''],
  'a delete is missed': ['this.#listedKeys.noteWrite(key, null);', ''],
  'a delete removes two names': ['span.keys.splice(at, 1)', 'span.keys.splice(at, 2)'],
  'a write during a scan is missed': ['candidate.end = key;', ';'],
  'an overwritten value is cached': ['key < span.end && ', ''],
  'a value from before a restore is cached': [' && this.#candidates.has(span)', ''],
  'names survive a restore': ['this.#spans = new Heads();', ''],
  'a scan survives a restore': ['this.#candidates.clear();', ''],
  'a span reaches beyond its page': ['page.more || ', ''],
  'a span reaches beyond its names': [' || span.keys.length === SCAN_KEYS_MAX', ''],
  'a span reaches beyond its end': ['span.end < end ? span.end : end', 'end'],
  'a full span misses a key': ['span.end = key;', ';'],
  'a full page denies that there are more': ['keys.length <= range.limit', 'keys.length < range.limit'],
  'rows that are no keys are cached': [' && end <= KEY_ROWS.lt', ''],
};

async function importWithFault(original: string, replacement: string): Promise<typeof BufferedStateStore> {
  const folder = new URL('../../../persistence/state/cache/', import.meta.url);
  let matches = 0;
  const toDataUrl = (file: string): string => {
    const parts = readFileSync(new URL(file, folder), 'utf8').split(original);
    matches += parts.length - 1;
    const source = parts
      .join(replacement)
      .replaceAll(/(?<=from ')\.[^']+/g, (name) =>
        name === './listed-keys.js' ? toDataUrl(name) : new URL(name, folder).href,
      )
      .replace(/^\/\/# sourceMappingURL.*/m, '');
    return `data:text/javascript;base64,${Buffer.from(source).toString('base64')}`;
  };
  const url = toDataUrl('buffered-state-store.js');
  assert.equal(matches, 1, `"${original}" must occur once in the product`);
  return ((await import(url)) as { BufferedStateStore: typeof BufferedStateStore }).BufferedStateStore;
}

longTest('the model of listings finds each planted fault', async (t) => {
  for (const [name, fault] of Object.entries(FAULTS)) {
    const Store = await importWithFault(...fault);
    const search = (): void => {
      runLongRanges(Store);
      for (let seed = 1; seed <= 300; seed += 1) runHistory(seed, Store);
    };
    t.throws(search, { code: 'ERR_ASSERTION' }, name);
  }
});
