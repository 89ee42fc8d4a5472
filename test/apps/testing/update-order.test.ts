import test from 'ava';
import { simulateCluster } from '../../../apps/testing/index.js';

test('an update waits for no earlier call on another key', async (t) => {
  const cluster = simulateCluster({ seed: 1, nodes: 1 });
  const kv = cluster.client();
  const ended: string[] = [];
  const slow = async (): Promise<string> => {
    await cluster.sleep(3000);
    return 'late';
  };
  const quick = (): string => {
    void kv.set('unawaited', 'stored').then(() => ended.push('unawaited'));
    return 'early';
  };
  await cluster.until(() =>
    Promise.all([
      kv.update('a', slow).then(() => ended.push('a')),
      kv.update('b', quick).then(() => ended.push('b')),
    ]),
  );
  t.deepEqual(ended, ['unawaited', 'b', 'a']);
});
