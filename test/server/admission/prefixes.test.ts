/** The load on each prefix, and which part of a key is shown. */

import test from 'ava';
import { type Target, findPrefix } from '../../../server/admission/target.js';
import { longTest } from '../../support/size.js';
import { set, sets, startSharedCluster } from './shared-cluster.js';

test("a prefix has only leading segments, never a key's last one", (t) => {
  const cases: [Target, string][] = [
    [{ key: 'secret' }, ''],
    [{ key: 'secret/' }, ''],
    [{ key: '/secret' }, '/'],
    [{ key: '//' }, ''],
    [{ key: 'a/secret' }, 'a/'],
    [{ key: 'a/secret//' }, 'a/'],
    [{ key: 'a/b/c/d/secret' }, 'a/b/c/'],
    [{ key: `a/${'x'.repeat(200)}/secret` }, 'a/'],
    [{ key: '\udc80/secret' }, '\udc80/'],
    [{ prefix: 'a/b/' }, 'a/b/'],
    [{ prefix: 'a/secret' }, 'a/'],
    [{ start: 'a/secret' }, 'a/'],
    [{ start: 'a/secret/' }, 'a/'],
    [{ start: 'a/secret/', end: 'a/secret/\0' }, 'a/'],
    [{ start: 'a/secret/\0', end: 'a0' }, 'a/'],
    [{ start: 'a/b/', end: 'a/b0' }, 'a/b/'],
    [{ key: '/a/b/c/d/secret' }, '/a/b/c/'],
    [{ key: '/a/secret' }, '/a/'],
    [set('a/secret/', 'b/value/'), 'a/'],
    [{ op: 'delete-prefix', prefix: 'a/secret' }, 'a/'],
  ];
  for (const [target, prefix] of cases) t.is(findPrefix(target, 3), prefix, JSON.stringify(target));
});

test('a quiet node counts each operation of a pipeline, and a listing, toward its own prefix', async (t) => {
  const { leader, connect, run, clock } = await startSharedCluster([]);
  const { prefixes } = leader.service.admission();
  const request = () => connect(undefined).request();
  await run(request().pipeline([set('big/a/k', 'v'.repeat(49_993)), ...sets('small/b/', 5)], 'linearizable'));
  const gets = ['big/a/k', 'small/b/0'].map((key) => ({ op: 'get', key }) as const);
  await run(request().pipeline(gets, 'linearizable'));
  t.deepEqual(prefixes.report(1), [
    { prefix: 'big/', operationsPerSecond: 0.4, bytesPerSecond: 20_000 },
    { prefix: 'small/', operationsPerSecond: 1.2, bytesPerSecond: 12 },
  ]);
  t.like(prefixes.report(3), [{ prefix: 'big/a/' }, { prefix: 'small/b/' }]);
  await run(request().pipeline(sets('many/', 1000), 'linearizable'));
  await clock.run(5000);
  t.deepEqual(prefixes.report(1), []);
  const query = { prefix: 'many/', limit: 1000, reverse: false, keysOnly: false, bytesMax: 1e6 };
  await run(request().list(query, 'linearizable'));
  t.like(prefixes.report(1), [{ prefix: 'many/', operationsPerSecond: 2.2, bytesPerSecond: 1778 }]);
});

longTest('a busy node estimates the rates from a bounded sample', async (t) => {
  const { leader, clock } = await startSharedCluster([]);
  const { prefixes } = leader.service.admission();
  const targets = Array.from({ length: 1000 }, (_, at) => ({
    key: `${at % 4 === 0 ? 'cold' : 'hot'}/${at}/k`,
  }));
  const amounts = targets.map(() => ({ operations: 1, bytes: 10 }));
  for (let second = 0; second < 5; second += 1) {
    await clock.run(1000);
    for (let at = 0; at < 100; at += 1) prefixes.record({ targets, amounts }, Promise.resolve());
  }
  const [hot, cold] = prefixes.report(1);
  t.true(Math.abs(hot!.operationsPerSecond / 75_000 - 1) < 0.1, JSON.stringify(hot));
  t.true(Math.abs(cold!.bytesPerSecond / 250_000 - 1) < 0.2, JSON.stringify(cold));
  for (let at = 0; at < 100_000; at += 1)
    prefixes.record({ targets: [{ key: `${at}/k` }], amounts: amounts.slice(0, 1) }, Promise.resolve());
  t.true(prefixes.report(1).length < 1000);
});
