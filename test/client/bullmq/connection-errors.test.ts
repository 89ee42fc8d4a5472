import { isNotConnectionError } from 'bullmq';
import { simulate } from './instance.js';

// A framework's own copy of BullMQ does not know the class of the error.
simulate('BullMQ recognizes an outage by the code of its error alone', async (t, { queue }, cluster) => {
  await queue.add('job', {});
  cluster.crash('n1');
  const { code } = await t.throwsAsync<NodeJS.ErrnoException>(queue.add('job', {}));
  cluster.restart('n1');
  t.false(isNotConnectionError(Object.assign(new Error('of another class'), { code })));
});
