import test from 'ava';
import { encodeCommand } from '../../../state-machine/codec/commands.js';
import { summarizeLog } from '../../../server/service/log-summary.js';
import type { Entry } from '../../../raft/entry.js';

const ENTRIES = 100;

test('reading the newest lines reads no more of the log than needed', async (t) => {
  const read: number[] = [];
  let onRead: (from: number) => void = () => undefined;
  const entries = Array.from({ length: ENTRIES }, (_, at): Entry => {
    const data = encodeCommand({ op: 'set', key: `k${at + 1}`, value: Buffer.from('v') });
    return { index: at + 1, term: 1, type: 'command', data };
  });
  const log = {
    read(from: number, to: number, _: number, done: (found: readonly Entry[]) => void): void {
      read.push(from);
      t.true(from <= to && from >= node.state.log.firstIndex);
      onRead(from);
      done(entries.slice(from - 1, to));
    },
  };
  const node = { appliedIndex: ENTRIES, isStopped: false, state: { log: { firstIndex: 5 } } };
  const lines = (limit: number) =>
    summarizeLog({ node: node as never, logStore: log }, limit).then((all) => all.map(({ key }) => key));
  t.deepEqual(await lines(3), ['k100', 'k99', 'k98']);
  t.deepEqual(read, [100, 99, 98]);
  t.is((await lines(1000)).length, ENTRIES - 4);
  t.is((await lines(1000)).at(-1), 'k5');
  onRead = () => (node.state.log.firstIndex = 90);
  t.is((await lines(1000)).at(-1), 'k90', 'the log was compacted meanwhile');
  node.state.log.firstIndex = 5;
  onRead = () => (node.state.log.firstIndex = ENTRIES + 1);
  t.deepEqual(await lines(1000), ['k100'], 'lines read before the log was compacted are returned');
});
