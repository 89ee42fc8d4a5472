import test from 'ava';
import { PacketProbe } from '../../../server/node/watchdog/packet-probe.js';
import { Cluster } from '../../raft/cluster.js';

const TIMEOUT_MS = 300;

test('unanswered pings blame large packets only if nothing else was late meanwhile', (t) => {
  const cluster = new Cluster();
  cluster.elect('a');
  const state = cluster.state('a');
  const probe = new PacketProbe({ state, ping: () => Promise.resolve(false) });
  const checkAfter = (ticks: number, lateTick: number): boolean => {
    cluster.run(ticks);
    return probe.check(TIMEOUT_MS, lateTick);
  };
  t.false(checkAfter(100, 0), 'sends the first pings');
  t.false(checkAfter(29, 0), 'the pings are not overdue yet');
  t.false(checkAfter(1, state.now), 'a busy leader may not have read the answers');
  t.true(checkAfter(30, 0));
});
