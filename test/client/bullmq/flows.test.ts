/** Flows and bulks that take several transactions. */

import type { FlowJob, JobsOptions } from 'bullmq';
import { longTest } from '../../support/size.js';
import { createFlow, createInstance, type Instance, simulate, simulateWith, TOKEN } from './instance.js';

const simulateLong = simulateWith(longTest);

const CHILDREN = 120;

function createLargeFlow(options: JobsOptions): FlowJob {
  const flow = createFlow('parent', CHILDREN);
  return { ...flow, children: flow.children.map((one) => ({ ...one, opts: { ...one.opts, ...options } })) };
}

/** Its second transaction is refused. */
async function addFirstPart({ flows }: Instance, flow: FlowJob): Promise<void> {
  const children = flow.children!.with(-1, { ...flow.children!.at(-1)!, data: 'x'.repeat(2 ** 20) });
  await flows.add({ ...flow, children }).catch(() => undefined);
}

for (const option of ['continueParentOnFailure', 'failParentOnFailure'])
  simulateLong(`with ${option}, a parent starts only once it has all its children`, async (t, one) => {
    const flow = createLargeFlow({ [option]: true });
    await addFirstPart(one, flow);
    await (await one.take())!.moveToFailed(new Error('no route'), TOKEN);
    t.is(await one.queue.getJobState('parent'), 'waiting-children');
    await one.flows.add(flow);
    const parent = (await one.take())!;
    t.is(parent.id, 'parent');
    t.like(await parent.getDependenciesCount(), { unprocessed: CHILDREN - 1 });
  });

for (const options of [
  { ignoreDependencyOnFailure: true },
  { removeDependencyOnFailure: true },
  { ignoreDependencyOnFailure: true, removeOnFail: true, removeOnComplete: true },
])
  simulateLong(
    `a repeated flow keeps what has ended, with ${Object.keys(options).join(', ')}`,
    async (t, one) => {
      const flow = createLargeFlow(options);
      await addFirstPart(one, flow);
      await (await one.take())!.moveToFailed(new Error('no route'), TOKEN);
      await (await one.take())!.moveToCompleted(1, TOKEN, false);
      await one.flows.add(flow);
      const rest = await Promise.all(Array.from({ length: CHILDREN - 2 }, () => one.take()));
      await Promise.all(rest.map((job) => job!.moveToCompleted(1, TOKEN, false)));
      t.is((await one.take())?.id, 'parent');
    },
  );

simulate('a parent is held until the children of its last child are added', async (t, one) => {
  const [first] = createLargeFlow({ continueParentOnFailure: true }).children!;
  const last = createFlow('last', CHILDREN);
  const flow = { ...createFlow('parent', 0), children: [first!, last] };
  const huge = { ...last.children[0]!, opts: {}, data: 'x'.repeat(2 ** 20) };
  await t.throwsAsync(
    one.flows.add({ ...flow, children: [first!, { ...last, children: [...last.children, huge] }] }),
  );
  await (await one.take())!.moveToFailed(new Error('no route'), TOKEN);
  t.is(await one.queue.getJobState('parent'), 'waiting-children');
  await one.flows.add(flow);
  t.is(await one.queue.getJobState('parent'), 'waiting');
});

simulateLong('an add follows an earlier bulk, which ends at its first refusal', async (t, { kv }) => {
  const { queue } = createInstance(kv);
  const bulk = Array.from({ length: 250 }, () => ({ name: 'bulk', data: '' }));
  const [, { id }] = await Promise.all([queue.addBulk(bulk), queue.add('last', '')]);
  t.is((await queue.getRanges(['waiting'], 0, -1, true)).indexOf(id!), 250);
  await t.throwsAsync(queue.addBulk(bulk.with(150, { name: 'bulk', data: 'x'.repeat(2 ** 20) })));
  t.is(await queue.count(), 251 + 100);
});

simulate('a flow whose parent is missing is left out of a bulk, and alone it throws', async (t, one) => {
  const opts = { jobId: 'orphan', parent: { id: 'none', queue: 'bull:mail' } };
  const orphan = { ...createFlow('orphan', CHILDREN), opts };
  await t.throwsAsync(one.flows.add(orphan), { message: /Missing key for parent/ });
  await t.throwsAsync(one.flows.addBulk([orphan]), { message: /Missing key for parent/ });
  await one.flows.addBulk([createFlow('first', 1), orphan, createFlow('last', 1)]);
  const ids = (await one.queue.getJobs()).map(({ id }) => id!);
  t.deepEqual(ids.sort(), ['first', 'first-0', 'last', 'last-0']);
});
