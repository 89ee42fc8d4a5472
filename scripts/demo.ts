/** `npm run demo`: starts a cluster of three, writes to it, reads from it, and stops it. */

import { expect, readFrom, runScenario, step } from './scenario.js';

await runScenario('A cluster of three nodes on this machine:', async ({ cluster, kv }) => {
  const { revision } = await step(
    'set colour = blue',
    () => kv.set('colour', 'blue'),
    (done) => `revision ${done.revision}`,
  );
  for (const node of cluster.nodes) {
    const read = () => readFrom<{ value: string }>(node, '/get?key=colour');
    const { value } = await step(`get colour from ${node.id}`, read, (entry) => entry.value);
    expect('the value', value, 'blue');
  }
  await step('set colour = green, if unchanged', () => kv.set('colour', 'green', { ifRevision: revision }));
  expect('the value', await step('get colour', () => kv.get('colour'), String), 'green');
  expect('deleted', await step('delete colour', () => kv.delete('colour')), true);
  const gone = await step(
    'get colour',
    () => kv.get('colour'),
    (value) => value ?? 'no such key',
  );
  expect('the value', gone, undefined);
  await step(
    'status',
    () => kv.cluster.status(),
    ({ members, leaderId, term }) =>
      `${members.map(({ id, role }) => `${id} ${role}`).join(', ')}; ${leaderId} is the leader ` +
      `in term ${term}`,
  );
});
