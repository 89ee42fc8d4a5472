/** The service as seen by a user with limited rights. */

import test from 'ava';
import { encodeJob, encodeSchedule } from '../../../state-machine/queues/records.js';
import type { ListQuery } from '../../../store/queries.js';
import { ServiceError } from '../../../api/service-error.js';
import { restrictTo } from './restrict.js';
import { KeyRights } from '../../../server/access/key-rights.js';
import { startMemoryNode } from '../memory-node.js';

const KEYS = ['a', 'app/1', 'app/2', 'app/secret/x', 'app/secret/y', 'app/z', 'b', 'shared/1'];

async function guarded() {
  const memory = await startMemoryNode();
  for (const key of KEYS) await memory.put(key, key);
  const keys = new KeyRights([
    { prefix: 'app/', right: 'write' },
    { prefix: 'app/secret/', right: 'deny' },
    { prefix: 'shared/', right: 'read' },
    { prefix: 'app/queues/mail/waiting/', right: 'deny' },
  ]);
  const refusal = (needs: string, where = ''): ServiceError =>
    new ServiceError('forbidden', `${needs} ${where}`);
  const service = restrictTo(memory, { name: 'alice', keys, isAdmin: false }, refusal);
  return { memory, service };
}

const ALL: ListQuery = { limit: 100, reverse: false, keysOnly: false, bytesMax: 1000 };

test('a listing contains only readable keys, and its page boundaries reveal no others', async (t) => {
  const { service } = await guarded();
  const visible = ['app/1', 'app/2', 'app/z', 'shared/1'];
  for (const reverse of [false, true])
    for (const limit of [1, 2, 3, 100]) {
      const found: string[] = [];
      for (let after: string | undefined, more = true; more; after = found.at(-1)) {
        const query = { ...ALL, limit, reverse, ...(after !== undefined && { after }) };
        const page = await service.list(query, 'linearizable');
        t.true(page.entries.length <= limit);
        found.push(...page.entries.map(({ key }) => key));
        ({ more } = page);
        if (page.entries.length === 0) break;
      }
      t.deepEqual(found, reverse ? visible.toReversed() : visible, `${limit} at a time`);
    }
  const some = await service.list({ ...ALL, prefix: 'app/', start: 'app/2' }, 'stale');
  t.deepEqual(
    some.entries.map(({ key }) => key),
    ['app/2', 'app/z'],
  );
  t.false(some.more);
  await t.throwsAsync(service.list({ ...ALL, prefix: 'app/secret/' }, 'stale'), { code: 'forbidden' });
  await t.throwsAsync(service.list({ ...ALL, prefix: 'b' }, 'stale'), { code: 'forbidden' });
  // A range without keys is no reason to refuse a reader of its prefix.
  const nothing = { ...ALL, start: 'app/k', end: 'app/k' };
  t.like(await service.list({ ...nothing, prefix: 'app/' }, 'stale'), { entries: { length: 0 } });
  await t.throwsAsync(service.list({ ...nothing, prefix: 'b' }, 'stale'), { code: 'forbidden' });
});

test('a watch reports only readable keys', async (t) => {
  const { memory, service } = await guarded();
  const items = await service.watch({ prefix: 'app/' }, undefined);
  for (const key of KEYS) await memory.put(key, 'changed');
  const seen: string[] = [];
  for await (const item of items) {
    if (item.type === 'event') seen.push(item.change.key);
    if (seen.includes('app/z')) break;
  }
  t.deepEqual(seen, ['app/1', 'app/2', 'app/z']);
  await t.throwsAsync(service.watch({ key: 'app/secret/x' }, undefined), { code: 'forbidden' });
});

test('a transaction or a prefix is refused as a whole, and nothing is proposed', async (t) => {
  const { memory, service } = await guarded();
  const value = Buffer.from('v');
  const set = { op: 'set', key: 'app/1', value } as const;
  const refused = { code: 'forbidden' };
  const check = { key: 'b', revision: 0 };
  await t.throwsAsync(service.update({ op: 'txn', checks: [check], ops: [set] }), refused);
  const ops = [set, { op: 'set', key: 'shared/1', value } as const];
  await t.throwsAsync(service.update({ op: 'txn', checks: [], ops }), refused);
  const txn = { op: 'compare-txn', compares: [], then: [], else: [] } as const;
  const compare = { target: 'version', operator: '=', operand: 0 } as const;
  for (const forbidden of [
    { compares: [{ ...compare, key: 'b' }] },
    { compares: [{ ...compare, start: 'app/', end: 'app0' }] },
    { then: [{ op: 'get', start: 'app/', end: 'app0' } as const] },
    { else: [{ op: 'delete', start: 'shared/', end: 'shared0' } as const] },
    { else: [{ op: 'set', key: 'shared/1', value } as const] },
  ])
    await t.throwsAsync(service.update({ ...txn, ...forbidden }), refused);
  await t.throwsAsync(service.update({ op: 'delete-prefix', prefix: 'app/' }), refused);
  await t.throwsAsync(service.backup('stale'), refused);
  await t.throwsAsync(service.log(10), refused);
  t.deepEqual(memory.proposed, []);
  const shared = { key: 'shared/1', revision: (await memory.entries()).get('shared/1')!.revision };
  t.like(await service.update({ op: 'txn', checks: [shared], ops: [set] }), { status: 'txn' });
  t.like(await service.update({ op: 'delete-prefix', prefix: 'app/1' }), { deleted: 1 });
});

test('a refused operation of a pipeline only blocks later ones on its key', async (t) => {
  const { service } = await guarded();
  const value = Buffer.from('v');
  const { outcomes } = await service.pipeline(
    [
      { op: 'get', key: 'shared/1' },
      { op: 'set', key: 'shared/1', value },
      { op: 'get', key: 'shared/1' },
      { op: 'set', key: 'app/1', value },
      { op: 'get', key: 'b' },
    ],
    'linearizable',
  );
  t.deepEqual(
    outcomes.map(({ op }) => op),
    ['get', 'failed', 'failed', 'set', 'failed'],
  );
});

test('a semaphore takes the rights to its permits, also in a pipeline', async (t) => {
  const { service } = await guarded();
  const lock = (key: string) => ({ op: 'lock', key, permits: 2, id: 'a', holder: '', ttlMs: 1000 }) as const;
  await t.throwsAsync(service.update(lock('app/secret')), { code: 'forbidden' });
  const unlock = { op: 'unlock', key: 'app/secret', permits: 2, id: 'a' } as const;
  for (const op of [lock('app/secret'), unlock])
    t.like((await service.pipeline([op], 'linearizable')).outcomes, [{ error: { code: 'forbidden' } }]);
  t.like((await service.pipeline([lock('app')], 'linearizable')).outcomes, [{ op: 'lock' }]);
});

test('a record that would become a waiting job takes the rights to its whole queue', async (t) => {
  const { service } = await guarded();
  const retry = { maxAttempts: 2, backoffMs: 0, backoffMaxMs: 0 };
  const job = encodeJob({ id: 'a', attempt: 0, keepIdMs: 0, enqueuedAt: 0, ...retry });
  const schedule = encodeSchedule({ cron: '@daily', timeZone: 'UTC', missed: 'once', nextAt: 0, ...retry });
  for (const [folder, value] of Object.entries({ delayed: job, active: job, schedules: schedule })) {
    const set = { op: 'set', key: `app/queues/mail/${folder}/a`, value, ttlMs: 1000 } as const;
    await t.throwsAsync(service.update(set), { code: 'forbidden' });
    await t.throwsAsync(service.update({ op: 'txn', checks: [], ops: [set] }), { code: 'forbidden' });
    t.like((await service.pipeline([set], 'linearizable')).outcomes, [{ error: { code: 'forbidden' } }]);
    await t.notThrowsAsync(service.update({ ...set, value: Buffer.from('no record') }));
    await t.notThrowsAsync(service.update({ ...set, key: `app/queues/own/${folder}/a` }));
  }
});
