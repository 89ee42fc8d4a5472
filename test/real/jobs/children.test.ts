import test from 'ava';
import type { KVError } from 'quorumkv';
import { startNode } from 'quorumkv/node';

test('children pass through a small quota, and their results count against that of their parent', async (t) => {
  const node = await startNode({ raft: { nodeID: 'a' } }, { temporary: true });
  t.teardown(() => node.stop());
  const { kv } = node;
  await kv.auth.setQuota('a/', { bytesMax: 1_000_000 });
  await kv.auth.setQuota('b/', { keysMax: 15 });
  const [parents, parts] = [
    kv.namespace('a/').queue('q', { keepResultMs: '1h' }),
    kv.namespace('b/').queue('q'),
  ];
  parts.work(({ value }) => 'r'.repeat(Number(value) < 20 ? 1 : 210_000));
  parents.work(
    async (job) => {
      const calls = Array.from({ length: 25 }, (_, at) => job.call(`c${at}`, parts, String(at)));
      return (await Promise.allSettled(calls)).flatMap((end) =>
        end.status === 'rejected' ? (end.reason as KVError).code : [],
      );
    },
    { onError: () => undefined },
  );
  t.deepEqual(await parents.result((await parents.enqueue('')).id), ['disk-full']);
  await t.throwsAsync(kv.set('a/x', 'v'.repeat(200_000)), { code: 'disk-full' });
});
