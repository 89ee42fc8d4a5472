/** `kv health check` on nodes that do not form one cluster, or not the one that was meant. */

import { execFile } from 'node:child_process';
import { rename, rm } from 'node:fs/promises';
import { promisify } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { classifyEndpoints } from '../../../apps/cli/cluster/health.js';
import { DEFAULT_ENDPOINTS } from '../../../apps/cli/options.js';
import { ok, refusing, scripted } from '../../client/scripted-server.js';
import { waitFor } from '../../support/wait-for.js';
import { peersOf, testNodes } from '../../server/startup/nodes.js';
import { longTest } from '../../support/size.js';
import { kv, type Outcome } from './kv.js';

/** Repeats the check until it says this, since a probe may time out on a busy machine. */
function checkUntil(t: ExecutionContext, endpoints: string, text: string): Promise<Outcome> {
  return waitFor(`the health check says: ${text}`, async () => {
    const outcome = await kv(t, endpoints, ['health', 'check']);
    const output = String(outcome.stdout) + outcome.stderr;
    if (!outcome.stderr.includes(text) || output.includes('no response within')) throw new Error(output);
    return outcome;
  });
}

longTest.serial('health check fails for nodes without peers, each of which is a cluster', async (t) => {
  const nodes = await testNodes(t, 3);
  for (const node of nodes) node.start();
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  const [first, ...others] = nodes.map(({ address }) => address);
  const verdict = `different clusters: n1's cluster does not include ${others.join(', ')}`;
  for (const endpoints of [[first, ...others].join(), [...others, first].join()]) {
    const { code, stdout, stderr } = await checkUntil(t, endpoints, verdict);
    t.is(code, 1);
    t.is(String(stdout).match(/reaches a different cluster/g)?.length, 2);
    t.regex(stderr, /without cluster\.peers[^]*peers:\n( {4}- \{ id: "n\d".*\n){3}/);
  }
});

longTest.serial('kv points to the recovery from a lost majority, and names a split after it', async (t) => {
  const nodes = await testNodes(t, 3);
  const [survivor, ...lost] = nodes;
  for (const node of nodes) node.start(peersOf(nodes));
  await Promise.all(nodes.map((node) => node.waitUntilReady()));
  await Promise.all(lost.map((node) => node.stop()));
  await survivor!.waitForResponse('/cluster/status', ({ text }) => text.includes('"leader":null'));
  const endpoints = nodes.map(({ address }) => address).join();
  const commands = [['status'], ['health', 'check'], ['members', 'remove', 'n3', '--timeout', '3s']];
  for (const args of commands) {
    const { code, stderr } = await kv(t, endpoints, args);
    t.is(code, 1);
    t.regex(stderr, /permanently lost.*--force-new-cluster in docs\/operations\/troubleshooting\.md/);
  }

  await survivor!.stop();
  const config = `${survivor!.dataDir}.json`;
  await promisify(execFile)(process.execPath, [
    'bin/kv-server.js',
    '--config',
    config,
    '--force-new-cluster',
  ]);
  // At its old address, the survivor would stop the lost nodes.
  const [moved] = await testNodes(t, 1);
  await rename(survivor!.dataDir, moved!.dataDir);
  moved!.start();
  await moved!.waitUntilReady();
  for (const node of lost) node.start(peersOf(nodes));
  await Promise.all(lost.map((node) => node.waitUntilReady()));
  const both = [moved!, ...lost].map(({ address }) => address).join();
  const { code, stderr } = await checkUntil(t, both, '2 different clusters');
  t.is(code, 1);
  t.regex(stderr, /\(n1, n2, n3\), \(n1\)\n.*the cluster has split.*--rejoin/);
  t.notRegex(stderr, /cluster\.peers/);
});

longTest('health check says what a node waits for that has no cluster yet', async (t) => {
  const nodes = await testNodes(t, 2);
  const [waiting] = nodes;
  waiting!.start(peersOf(nodes));
  await waiting!.waitForResponse('/readyz', ({ text }) => text.includes('n2'));
  const { code, stderr } = await kv(t, waiting!.address, ['health', 'check']);
  t.is(code, 1);
  t.regex(stderr, /^kv: unhealthy: no leader; .*n2/m);
});

longTest.serial('health check only warns of silent and waiting non-members, in any order', async (t) => {
  const [waiting, absent, ready] = await testNodes(t, 3);
  waiting!.start(peersOf([waiting!, absent!]));
  ready!.start();
  await waiting!.waitForResponse('/readyz', ({ text }) => text.includes('n2'));
  await ready!.waitUntilReady();
  const otherProgram = await scripted(t, (response) => {
    response.removeHeader('kv-cluster');
    response.writeHead(404).end('{"reason":"not found"}');
  });
  const cases = [
    { other: waiting!.address, says: 'is not ready: a new cluster needs every peer' },
    { other: await refusing(), says: 'is not responding' },
    { other: otherProgram.address, says: 'did not respond like a quorumkv node' },
  ];
  for (const { other, says } of cases)
    for (const endpoints of [`${ready!.address},${other}`, `${other},${ready!.address}`]) {
      const outcome = await checkUntil(t, endpoints, `warning: the endpoint ${other} ${says}`);
      t.is(outcome.code, 0);
      t.is(String(outcome.stdout), `n3\t${ready!.address}\thealthy\t-\n`);
    }
});

test('health check warns of silent endpoints only if the user has given them', (t) => {
  const access = { fastPath: true, auth: undefined, tls: undefined };
  const fault = { isSilent: true, text: 'is not responding' };
  const reports = DEFAULT_ENDPOINTS.map((http) => ({ http, clusterId: undefined, status: undefined, fault }));
  const countSilent = (endpoints: readonly string[]): number =>
    classifyEndpoints({ access, endpoints }, reports, [{ http: '127.0.0.1:8080' }]).faulty.length;
  t.is(countSilent(DEFAULT_ENDPOINTS), 0);
  t.is(countSilent([...DEFAULT_ENDPOINTS]), 2);
});

longTest.serial('health check warns that a second restore of one backup has restored nothing', async (t) => {
  const [source, first, second] = await testNodes(t, 3);
  source!.start();
  await source!.waitUntilReady();
  const file = `${source!.dataDir}.snap`;
  const restore = (dataDir: string): string => `restore '${file}' --data-dir '${dataDir}'`;
  const script = [`backup '${file}'`, restore(first!.dataDir), restore(second!.dataDir)];
  t.like(await kv(t, source!.address, [], script.join('\n')), { code: 0 });
  first!.start();
  await first!.waitUntilReady();
  const joinAndCheck = async (): Promise<string> => {
    second!.start({ join: [first!.address], learner: true });
    await second!.waitUntilReady();
    return (await checkUntil(t, first!.address, '')).stderr;
  };
  t.notRegex(await joinAndCheck(), /restored/);

  await second!.stop();
  await rm(second!.dataDir, { recursive: true });
  await kv(t, first!.address, [], restore(second!.dataDir));
  t.regex(await joinAndCheck(), /warning: n3: Nothing was restored on n3.* stop all nodes/);
});

longTest.serial('health check fails for an alarm that only a follower finds critical', async (t) => {
  const nodes = [await scripted(t), await scripted(t)];
  const members = nodes.map(({ address }, at) => ({ id: `n${at + 1}`, http: address }));
  for (const [at, level] of ['warning', 'critical'].entries()) {
    const status = { id: `n${at + 1}`, cluster: 'demo', isLeader: at === 0, leader: members[0], members };
    const alarms = [
      { id: 'backup-failing', type: 'backup-failing', level, message: 'Late.', remedy: 'Look.' },
    ];
    nodes[at]!.script((response, seen, socket) =>
      ok(seen.path === '/cluster/alarms' ? { alarms } : status)(response, seen, socket),
    );
  }
  const [leader, follower] = members.map(({ http }) => http);
  for (const endpoints of [`${leader},${follower}`, `${follower},${leader}`, leader!])
    t.like(await checkUntil(t, endpoints, ''), {
      code: 1,
      stderr: 'kv: critical: Late. Look.\nkv: unhealthy: see above\n',
    });
});
