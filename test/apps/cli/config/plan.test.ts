import test from 'ava';
import { readPrefix, type Keys } from '../../../../apps/cli/config/listing.js';
import { commitPlan, createPlan } from '../../../../apps/cli/config/plan.js';
import { longTest } from '../../../support/size.js';
import { startScene } from './scene.js';

const manyKeys = (count: number, value = ''): Keys =>
  new Map(Array.from({ length: count }, (_, at) => [`c/${at}`, { value }]));

longTest('a plan changes nothing if one of its keys has changed meanwhile', async (t) => {
  const { caller, write, read } = await startScene(t);
  const wanted: Keys = new Map([
    ['c/changed', { value: '2' }],
    ['c/created', { value: '2' }],
    ['c/deleted', undefined],
    ['c/same', { value: '1' }],
  ]);
  const prepare = async (isWhole: boolean) => {
    await write({ 'c/changed': '1', 'c/created': null, 'c/deleted': '1', 'c/same': '1', 'c/other': null });
    return createPlan(await readPrefix(caller, 'c/'), wanted, { isWhole });
  };
  for (const key of [...wanted.keys(), 'c/other']) {
    const plan = await prepare(key === 'c/other');
    await write({ [key]: key === 'c/same' ? null : 'theirs' });
    const theirs = await read('c/');
    await t.throwsAsync(commitPlan(caller, plan), { message: /another client changed c\/ / }, key);
    t.deepEqual(await read('c/'), theirs);
  }
  const plan = await prepare(false);
  await write({ 'c/other': 'theirs' });
  await commitPlan(caller, plan);
  t.deepEqual(await read('c/'), { 'c/changed': '2', 'c/created': '2', 'c/other': 'theirs', 'c/same': '1' });
});

test('a plan that is too large for one step is refused', (t) => {
  const plan = (wanted: Keys) => () =>
    createPlan({ prefix: 'c/', revision: '1', keys: new Map() }, wanted, { isWhole: false });
  t.throws(plan(manyKeys(1001)), { message: /1001 keys differ.* at most 1000;/ });
  t.throws(plan(manyKeys(9, 'x'.repeat(1_000_000))), { message: /bytes.* at most 8388608;/ });
});

longTest('a plan makes 1,000 changes beside 1,000 keys that stay', async (t) => {
  const { caller, read } = await startScene(t);
  const commit = async (wanted: Keys) =>
    commitPlan(caller, createPlan(await readPrefix(caller, 'c/'), wanted, { isWhole: true }));
  await commit(manyKeys(1000));
  await commit(manyKeys(2000));
  t.is(Object.keys(await read('c/')).length, 2000);
  await t.throwsAsync(commit(manyKeys(1, 'x'.repeat(2_000_000))), {
    message: /nothing was changed.* too large/,
  });
});
