import { longTest } from '../support/size.js';
import { startCluster } from './cluster.js';

longTest('if half of all sessions are open, further ones expire after a minute', async (t) => {
  const cluster = await startCluster({ sweeping: true });
  const { service } = await cluster.leader();
  const open = async (count: number): Promise<void> => {
    for (let at = 0; at < count; at += 1) await cluster.clock.until(service.openSession(), 'a session');
    await t.throwsAsync(cluster.clock.until(service.openSession(), 'a refusal'), { code: 'overloaded' });
  };
  await open(10);
  await cluster.clock.run(50_000);
  await open(0);
  await cluster.clock.run(20_000);
  await open(5);
});
