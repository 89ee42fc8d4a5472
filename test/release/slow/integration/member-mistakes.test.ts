/** What nodes and `kv` say after mistakes with the members, and that their advice works. */

import { appendFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { stringify } from 'yaml';
import { Subprocess } from '../../../../scripts/launcher/subprocess.js';
import { kv } from '../../../apps/cli/kv.js';
import { Cluster, startCluster } from '../../../support/cluster.js';
import { waitForVoters } from '../../../support/voters.js';
import { WAIT_MS, waitFor } from '../../../support/wait-for.js';

const fileOf = (cluster: Cluster, id: string): string => path.join(cluster.folder, `${id}.yaml`);

test.serial('kv status prints the block that makes one cluster of nodes without peers', async (t) => {
  const cluster = await Cluster.create({});
  t.teardown(() => cluster.close());
  for (const id of cluster.ids) {
    const { rpc, http, raft: address } = cluster.addresses(id);
    const raft = { nodeID: id, bindAddr: address, advertisedAddr: address, dataDir: cluster.dataDir(id) };
    writeFileSync(fileOf(cluster, id), stringify({ rpcAddr: rpc, httpAddr: http, raft }));
  }
  cluster.startAll();
  await cluster.ready();
  await cluster.http.store(cluster.url('n2'), 'k', 'v');
  const { stderr } = await kv(t, cluster.urls.join(), ['status']);
  t.regex(stderr, /3 different clusters, which share no data: \(n1\), \(n2\), \(n3\)/);
  t.regex(cluster.logs('n1').join('\n'), /n1 is running as a single-node cluster/);

  const [block = ''] = /^cluster:\n( .*\n)+/m.exec(stderr) ?? [];
  for (const id of cluster.ids) {
    appendFileSync(fileOf(cluster, id), block);
    await cluster.stop(id);
    cluster.start(id);
  }
  await waitForVoters(cluster, cluster.ids);
  await cluster.ready();
  t.is((await cluster.http.get(cluster.url('n3'), 'k')).body['value'], 'v');
  t.notRegex((await kv(t, cluster.urls.join(), ['status'])).stderr, /cluster\.peers|different/);
  t.notRegex(cluster.logs('n1').join('\n'), /is running as a single-node cluster/);
});

test.serial('--join with an HTTP or Raft address names the kind of port, and rpcAddr', async (t) => {
  const cluster = await startCluster(t, { nodes: 1 });
  const { http, raft } = cluster.addresses('n1');
  await cluster.addNode('n2', []);
  cluster.start('n2', ['--join', `${http},${raft}`]);
  const line = await cluster.waitFor('n2 has met both ports', () =>
    cluster.logs('n2').find((one) => one.includes('"why"') && !/timed out|within|in time/.test(one)),
  );
  t.regex(
    line,
    new RegExp(`${http}: is a node's HTTP address .*rpcAddr; ${raft}: is a node's Raft address .*rpcAddr`),
  );
});

test.serial('a node whose directory was superseded by another fails, and names --rejoin', async (t) => {
  const cluster = await startCluster(t);
  await cluster.stop('n2');
  cluster.start('n2', ['--data-dir', path.join(cluster.folder, 'elsewhere')]);
  await cluster.ready();
  await waitForVoters(cluster, cluster.ids);
  await cluster.http.store(cluster.url('n2'), 'k', 'v');
  await cluster.stop('n2');

  cluster.start('n2');
  t.is(await cluster.exitCode('n2'), 2);
  t.regex(cluster.logs('n2').join('\n'), /^kv-server: the data directory \S+n2 is outdated: .* --rejoin/m);
  cluster.start('n2', ['--rejoin']);
  await cluster.ready(cluster.ids);
  await waitForVoters(cluster, cluster.ids);
  t.is((await cluster.http.get(cluster.url('n2'), 'k', 'stale')).body['value'], 'v');
});

test.serial('npm start says that a node was removed, and how to add it again', async (t) => {
  const cluster = await Cluster.create({});
  t.teardown(() => cluster.close());
  let output = '';
  const files = cluster.ids.map((id) => fileOf(cluster, id));
  const launcher = new Subprocess([process.execPath, 'dist/scripts/cluster.js', ...files], {
    onLine: (line) => (output += `${line}\n`),
  });
  t.teardown(async () => {
    await launcher.stop(WAIT_MS);
  });
  await launcher.waitUntil('the cluster is up', () => output.includes('Ctrl-C stops'), WAIT_MS);
  t.like(await kv(t, cluster.url('n1'), ['members', 'remove', 'n3']), { code: 0 });
  const [, flags = ''] = await waitFor('advice', () => /again: npx kv-server --config \S+ (.*)/.exec(output));
  t.regex(output, /^n3 was removed from the cluster and has stopped/m);
  t.notRegex(output, /unexpectedly|different clusters/);
  cluster.start('n3', flags.split(' '));
  await cluster.ready(['n3']);
});

test.serial('npm start names --fresh and a restore if every node has lost its state', async (t) => {
  const cluster = await Cluster.create({ raft: { trailingLog: 0 } });
  t.teardown(() => cluster.close());
  cluster.startAll();
  await cluster.ready(cluster.ids);
  for (const id of cluster.ids)
    await waitFor(`${id} compacts its log`, async () => {
      await cluster.http.call(cluster.url(id), 'POST', '/snapshot');
      return (await cluster.statusNumber(id, 'firstLogIndex')) > 1;
    });
  await Promise.all(cluster.ids.map((id) => cluster.stop(id)));
  for (const id of cluster.ids)
    for (const name of ['state', 'snapshots'])
      rmSync(path.join(cluster.dataDir(id), name), { recursive: true });
  let output = '';
  const files = cluster.ids.map((id) => fileOf(cluster, id));
  const launcher = new Subprocess([process.execPath, 'dist/scripts/cluster.js', ...files], {
    onLine: (line) => (output += `${line}\n`),
  });
  t.teardown(async () => {
    await launcher.stop(WAIT_MS);
  });
  await launcher.waitUntil('it gives advice', () => output.includes('--fresh'), WAIT_MS);
  t.true(output.includes(`npm start -- ${files.join(' ')} --fresh`));
  t.regex(output, /kv restore FILE --data-dir \S+n1 \S+n2 \S+n3/);
});
