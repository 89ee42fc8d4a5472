import { startCluster } from '../../support/cluster.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';

longTest('kv status shows a snapshot and the compacted log, which is also an event', async (t) => {
  const cluster = await startCluster(t, { nodes: 1, raft: { trailingLog: '20KiB' } });
  const url = cluster.url('n1');
  const print = async (...args: string[]) => String((await kv(t, url, args)).stdout).replaceAll('│', '');
  for (let count = 0; count < 10; count += 1) await cluster.http.store(url, 'k', 'v'.repeat(5000));
  t.regex(await print('status', '-o', 'table'), /^ n1 +none +- +1-\d+ +[\d.]+ KiB +a snapshot is due at /m);

  const index = Number((await cluster.http.call(url, 'POST', '/snapshot')).body['index']);
  await cluster.waitFor('a compaction', () => cluster.logs('n1').join().includes('compacted the log'));
  const first = await cluster.statusNumber('n1', 'firstLogIndex');
  const { body } = await cluster.http.call(url, 'GET', '/events?type=log-compacted');
  t.like(body, { events: [{ details: { index: first - 1, entries: first - 1 } }] });
  const details = await print('status', 'n1', '-o', 'table');
  t.regex(
    details,
    new RegExp(`last snapshot +${index} [^]*log entries +${first}-[^]*trailingLog keeps 20 KiB`),
  );
  t.notRegex(details, /snapshot +- /);
  t.regex(await print('status'), /^n1(\t[^\t\n]+){10}\n$/, 'scripts get the same columns');
});
