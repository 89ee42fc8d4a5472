import test from 'ava';
import type { RaftState } from '../../../raft/state.js';
import { SnapshotsOnDemand } from '../../../server/service/snapshots-on-demand.js';
import { waitFor } from '../../support/wait-for.js';
import { oneNode } from '../../snapshot/lifecycle/one-node.js';
import { rowsOf } from '../../snapshot/samples.js';

test('a node fails a backup whose snapshot hangs, but not one whose snapshot is slow', async (t) => {
  const pauses: (() => void)[] = [];
  const { snapshots, store } = await oneNode({}, rowsOf(100, 10_000), (resume) => void pauses.push(resume));
  let nowMs = 0;
  let timer: (() => void) | undefined;
  const clock = {
    nowMs: () => nowMs,
    after(_: number, task: () => void) {
      timer = task;
      return () => (timer = undefined);
    },
  };
  const passFiveMinutes = async (): Promise<void> => {
    await waitFor('the pause after a block', () => pauses.length > 0);
    nowMs += 300_000;
    timer?.();
    await new Promise(setImmediate);
  };
  const state = { log: { lacksState: false } } as RaftState;
  const errors: unknown[] = [];
  new SnapshotsOnDemand({ creator: snapshots, store }, state, clock)
    .backup(1)
    .catch((error: unknown) => errors.push(error));
  await passFiveMinutes();
  for (let block = 0; block < 3; block += 1) {
    pauses.pop()!();
    await passFiveMinutes();
  }
  t.is(errors.length, 0);
  await passFiveMinutes();
  t.like(errors[0], { code: 'timeout' });
});
