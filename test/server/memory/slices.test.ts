/** What is kept beyond a request must not keep the larger buffer that it was a slice of. */

import test from 'ava';
import { memoryStateDisk, openMemoryStateStore } from '../../../apps/testing/memory/state-store.js';
import { encodeRecord } from '../../../state-machine/kv/layout/records.js';
import { createAead, KEY_BYTES } from '../../../persistence/encryption/aead.js';
import { PageReader } from '../../../persistence/encryption/page-reader.js';
import { PageTable } from '../../../persistence/encryption/page-table.js';
import { PageWriter } from '../../../persistence/encryption/page-writer.js';
import { withFirstRows } from '../../../persistence/state/cache/first-rows.js';
import type { Scan } from '../../../persistence/state-store.js';
import { EntryCache } from '../../../raft/log/entry-cache.js';
import type { ChangeEvent } from '../../../store/changes.js';
import { appliedAt } from '../../support/contracts/state-store.js';
import { ModelNode } from '../../store/watches/model-node.js';
import { measureKept, POOL_BYTES, sliceOfPool, usePool } from './measure.js';

const VALUES = Array.from({ length: 30 }, (_, at) => `value ${100 + at}`);
const VALUES_BYTES = VALUES.join('').length;

test('the entries in memory keep only their own payloads', (t) => {
  const cache = new EntryCache(Infinity, [], 0);
  for (const [at, value] of VALUES.entries())
    cache.push({ index: at + 1, term: 1, type: 'command', data: sliceOfPool(value) });
  const kept = cache.slice(1, VALUES.length, Infinity)!.map(({ data }) => data);
  t.deepEqual(kept.map(String), VALUES);
  t.is(measureKept(kept), VALUES_BYTES);
});

test('the rows that wait for their encryption keep only their own values', async (t) => {
  const inner = { batch: () => t.fail('too few rows for a run'), getMany: () => t.fail('no page exists') };
  const aead = createAead(Buffer.alloc(KEY_BYTES));
  const table = new PageTable();
  const reader = new PageReader(inner, aead, 0);
  const writer = new PageWriter({ inner, aead, reader, table }, { number: 0, tag: Buffer.alloc(0) });
  for (const value of VALUES) {
    usePool();
    await writer.write([{ type: 'put', key: Buffer.from(value), value: Buffer.from(value) }]);
  }
  const kept = VALUES.map((name) => table.locate(name) as Buffer);
  t.deepEqual(kept.map(String), VALUES);
  t.is(measureKept(kept), VALUES_BYTES);
});

test('the first rows of a queue keep only their own values', async (t) => {
  const store = withFirstRows(openMemoryStateStore({ disk: memoryStateDisk(), defer: queueMicrotask }));
  const range = { gte: 'v', lt: 'w', limit: VALUES.length, bytesMax: Infinity, readsAhead: true };
  let kept: Buffer[] = [];
  for (const [at, value] of VALUES.entries()) {
    const batch = { applied: appliedAt(at + 1), puts: [[value, sliceOfPool(value)] as const], deletes: [] };
    await new Promise<void>((resolve) => store.write(batch, resolve));
    const { entries } = await new Promise<Scan>((resolve) => store.scan(range, resolve));
    kept = entries.map((row) => row[1]);
  }
  t.deepEqual(kept.map(String), VALUES);
  t.is(measureKept(kept), VALUES_BYTES);
});

test('older events that wait for slow watches keep only their own bytes, and stay shared', async (t) => {
  const node = new ModelNode();
  const watches = [await node.dispatcher.open({ key: 'a' }), await node.dispatcher.open({ prefix: '' })];
  for (const text of [...VALUES, ...VALUES]) {
    const revision = (node.appliedIndex += 1);
    const value = sliceOfPool(text);
    const record = sliceOfPool(encodeRecord({ revision, changeIndex: 0, deadlineMs: 0 }, value));
    node.dispatcher.applied([
      { revision, changes: [{ kind: 'put', key: 'a', value, record, previous: record }] },
    ]);
  }
  const [events, others] = (await Promise.all(watches.map((watch) => watch.read()))) as ChangeEvent[][];
  const older = events!.slice(0, VALUES.length).map(({ change }) => change);
  t.deepEqual(
    older.map(({ value }) => String(value)),
    VALUES,
  );
  t.true(
    measureKept(older.flatMap(({ value, record, previous }) => [value!, record!, previous!])) < POOL_BYTES,
  );
  t.is(events![0], others![0]);
});
