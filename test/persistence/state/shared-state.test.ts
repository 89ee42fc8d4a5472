import test from 'ava';
import { memoryStateDisk, openMemoryStateStore } from '../../../apps/testing/memory/state-store.js';
import { encodeCount } from '../../../state-machine/kv/rows.js';
import { FORMAT_ROW } from '../../../state-machine/kv/state-format.js';
import {
  NOTHING_APPLIED,
  fetchRange,
  type StateRestore,
  type StateView,
} from '../../../persistence/state-store.js';
import { trackFormat } from '../../../persistence/state/format-tracking.js';
import { SharedState } from '../../../persistence/state/shared-state.js';

const APPLIED = { ...NOTHING_APPLIED, index: 7, term: 1 };
const CHANGES = { puts: [[FORMAT_ROW, encodeCount(2)]], deletes: [] } as const;

const openState = (failed?: AbortSignal): SharedState =>
  new SharedState(openMemoryStateStore({ disk: memoryStateDisk(), defer: setImmediate }), failed);
const readAll = (state: SharedState) => fetchRange(state, { limit: 10, bytesMax: Infinity });
const writeLocally = (state: SharedState) => state.writeLocally(() => Promise.resolve(CHANGES));

async function restore(state: SharedState): Promise<void> {
  const target = await new Promise<StateRestore>(state.beginRestore);
  await new Promise<void>((done) => target.finish(APPLIED, done));
}

test('listeners see a local write and a batch one after the other', async (t) => {
  const state = openState();
  const calls: string[] = [];
  state.listen({
    beforeWrite: ({ puts }) => void calls.push(`${puts.length} rows`),
    afterWrite: () => void calls.push('written'),
  });
  state.write({ applied: APPLIED, puts: [], deletes: [] }, () => undefined);
  t.true(await writeLocally(state));
  t.deepEqual(calls, ['0 rows', 'written', '1 rows', 'written']);
});

test('a local write gives way to views and restores, and keeps the restored position', async (t) => {
  const state = openState();
  t.false(await state.writeLocally(() => restore(state).then(() => CHANGES)));
  const view = await new Promise<StateView>((done) => state.openView(done));
  t.false(await writeLocally(state));
  await new Promise<void>((done) => view.close(done));
  t.true(await writeLocally(state));
  t.is((await readAll(state)).applied.index, APPLIED.index);
});

test('a format that could not be recorded never reaches the state', async (t) => {
  const failure = new AbortController();
  const state = openState(failure.signal);
  const record = (): never => {
    throw new Error('the disk is full');
  };
  state.listen(trackFormat(1, record, (error) => failure.abort(error)));
  state.write({ applied: APPLIED, ...CHANGES }, () => t.fail());
  t.regex(String(failure.signal.reason), /recording the format/);
  await new Promise(state.persist);
  t.deepEqual((await readAll(state)).entries, []);
});
