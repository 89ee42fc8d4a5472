/**
 * The Helm chart on a real control plane, whose pods run as processes (`helm/kubelet.ts`). The
 * tests are the steps of one story, and each builds on those before it.
 */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { connect } from 'node:tls';
import type { ExecutionContext } from 'ava';
import { got, type OptionsOfTextResponseBody } from 'got';
import type { MemberStatus } from '../../api/types.js';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { shared } from '../support/shared-fixture.js';
import { needs, program } from '../support/needs.js';
import { startKubernetes } from './helm/cluster.js';
import { NAMESPACES } from '../real/helm/network.js';
import { readSecret, type Pod } from './helm/pod.js';
import { OPTIONS } from '../real/helm/values.js';

const test = needs(program('helm'), program('kube-apiserver'), NAMESPACES);

const NAMESPACE = 'store';
const SERVICE = `quorumkv.${NAMESPACE}.svc`;
const VALUES = { stopDelaySeconds: 1, etcd: { enabled: true }, backups: { existingClaim: 'archive' } };
const CHANGED = { config: { sessions: { max: 5000 } } };

const kubernetes = shared(startKubernetes);

async function readSecrets() {
  const { api } = await kubernetes();
  const [auth, tls] = await Promise.all(
    ['quorumkv', 'quorumkv-tls'].map((name) => readSecret(api, NAMESPACE, name)),
  );
  return {
    token: auth!['admin-token']!,
    peerSecret: auth!['peer-secret']!,
    ca: tls!['ca.crt']!,
    cert: tls!['tls.crt']!,
  };
}

/** Calls a port of a pod, as a client does that has the CA. */
function call(pod: Pod, route: string, ca: string, options: OptionsOfTextResponseBody = {}) {
  return got(`https://${pod.sandbox.host.address}:${route}`, {
    https: { certificateAuthority: ca },
    throwHttpErrors: false,
    retry: { limit: 0 },
    ...options,
    headers: { host: SERVICE, ...options.headers },
  });
}

/** Waits until that many pods are ready, and they are all the members, and voters. */
async function waitForVoters(count: number): Promise<void> {
  const { kubelet } = await kubernetes();
  const { token, ca } = await readSecrets();
  const expected = Array.from({ length: count }, (_, ordinal) => `quorumkv-${ordinal} true`).join();
  await kubelet.waitFor(`${count} pods are ready, and the only members`, async () => {
    const { pods } = kubelet;
    if (pods.length !== count || !pods.every(({ isReady }) => isReady)) return false;
    const headers = { authorization: `Bearer ${token}` };
    const { body } = await call(pods[0]!, '8080/cluster/members', ca, { headers });
    const { members = [] } = JSON.parse(body) as { members?: readonly MemberStatus[] };
    return members.map(({ id, voter }) => `${id} ${voter}`).join() === expected;
  });
}

/** The counters that `underLoad` has left, with their values. */
const counters = new Map<string, string>();

/** Carries out a change while an application writes and reads, from before it until after it. */
async function underLoad(t: ExecutionContext, change: () => Promise<void>): Promise<void> {
  const { kubelet } = await kubernetes();
  const { token, ca } = await readSecrets();
  const key = `counter/${counters.size}`;
  const env = { ENDPOINT: `https://${SERVICE}:8080`, TOKEN: token, CA: ca, KEY: key };
  const script = '/opt/quorumkv/dist/test/release/helm/load.js';
  const load = kubelet.client.start(['node', script], env, (line) => counters.set(key, line));
  t.teardown(() => load.signal('SIGKILL'));
  await kubelet.waitFor('the application writes', () => counters.has(key) || !load.isRunning);
  await change();
  const before = counters.get(key);
  await kubelet.waitFor('the application goes on', () => counters.get(key) !== before || !load.isRunning);
  load.child.stdin!.end();
  t.is((await load.ended).code, 0, load.lastLines());
  t.log(`${counters.get(key)} writes, and as many reads`);
}

const hasLeft = ({ name, log }: Pod): boolean =>
  log.some((line) => line.includes(`${name} was removed from the cluster, because its pod`));

test.serial('helm install: three pods form a cluster that refuses strangers', async (t) => {
  const { api, kubelet, createNamespace, deploy } = await kubernetes();
  await createNamespace(NAMESPACE);
  await api.create(`/api/v1/namespaces/${NAMESPACE}/persistentvolumeclaims`, {
    metadata: { name: 'archive' },
    spec: { accessModes: ['ReadWriteMany'], resources: { requests: { storage: '1Gi' } } },
  });
  await deploy(NAMESPACE, VALUES);
  await waitForVoters(3);

  const { ca, peerSecret } = await readSecrets();
  const statusOf = async (...args: Parameters<typeof call>) => (await call(...args)).statusCode;
  for (const pod of kubelet.pods) {
    t.is(await statusOf(pod, '8080/get?key=a', ca), 401);
    t.is(await statusOf(pod, '8080/set', ca, { method: 'POST', json: { key: 'a', value: 'b' } }), 401);
    t.is(await statusOf(pod, '2379/v3/kv/range', ca, { method: 'POST', json: { key: 'YQ==' } }), 400);
    const withSecret = {
      method: 'POST',
      json: {},
      headers: { authorization: `Bearer ${peerSecret}` },
    } as const;
    t.is(await statusOf(pod, '8081/rpc', ca, withSecret), 401, 'a node needs the certificate, too');
    await t.throwsAsync(got(`http://${pod.sandbox.host.address}:8080/livez`, { retry: { limit: 0 } }));
    t.deepEqual(
      pod.log.filter((line) => /known variable|tls\.certFile/.test(line)),
      [],
    );
  }
  await kubelet.pods[1]!.exec('kv', 'auth', 'users', 'set', 'alice');
  t.is(await kubelet.pods[0]!.exec('ls', '/etc/quorumkv/tls'), 'ca.crt\ntls.crt\ntls.key');
});

test.serial(
  'helm upgrade: five replicas are five voters; the secrets stay, and no pod restarts',
  async (t) => {
    const { kubelet, deploy } = await kubernetes();
    const secrets = await readSecrets();
    await underLoad(t, async () => {
      await deploy(NAMESPACE, { ...VALUES, replicas: 5 });
      await waitForVoters(5);
    });
    t.deepEqual(await readSecrets(), secrets);
    t.is(kubelet.history.length, 5);
  },
);

test.serial(
  'three replicas again: one pod leaves, and the leader removes one that has crashed',
  async (t) => {
    const { kubelet, deploy } = await kubernetes();
    await underLoad(t, async () => {
      await kubelet.pods[4]!.kill();
      await deploy(NAMESPACE, VALUES);
      await waitForVoters(3);
    });
    t.is(kubelet.history.length, 5);
  },
);

test.serial(
  'changed settings restart the pods in turn; no request fails, and no member leaves',
  async (t) => {
    const { kubelet, deploy } = await kubernetes();
    const old = kubelet.pods;
    await underLoad(t, async () => {
      await deploy(NAMESPACE, { ...VALUES, ...CHANGED });
      await kubelet.waitFor('all pods are new', () => !kubelet.pods.some((pod) => old.includes(pod)));
      await waitForVoters(3);
    });
    t.deepEqual(old.map(hasLeft), [false, false, false]);
    for (const { log } of kubelet.pods) t.notRegex(log.join('\n'), /joined the cluster|set aside/);
  },
);

test.serial('a further name: the same CA issues a certificate, which running pods take', async (t) => {
  const { kubelet, deploy } = await kubernetes();
  const [{ ca }, { pods }] = [await readSecrets(), kubelet];
  await deploy(NAMESPACE, { ...VALUES, ...CHANGED, tls: { extraNames: ['kv.example.com'] } });
  await kubelet.updateFiles();
  await kubelet.waitFor('they have read it', () =>
    pods.every(({ log }) => log.some((line) => line.includes('TLS files have changed'))),
  );
  const socket = connect({
    host: pods[0]!.sandbox.host.address,
    port: 8080,
    servername: 'kv.example.com',
    ca,
  });
  await t.notThrowsAsync(once(socket, 'secureConnect'));
  socket.destroy();
});

test.serial('one replica and back: a majority leaves at once, and returns on its old volumes', async (t) => {
  const { kubelet, deploy } = await kubernetes();
  await underLoad(t, async () => {
    for (const replicas of [1, 3]) {
      await deploy(NAMESPACE, { ...VALUES, ...CHANGED, replicas });
      await waitForVoters(replicas);
    }
  });
  for (const { log } of kubelet.pods.slice(1)) t.regex(log.join('\n'), /were set aside/);
});

test.serial('after all volumes are lost, a new release comes back from the archive', async (t) => {
  const { plane, kubelet, deploy } = await kubernetes();
  const [old, secrets] = [kubelet.pods, await readSecrets()];
  await plane.helm('uninstall', 'quorumkv', '--namespace', NAMESPACE);
  await kubelet.waitFor('all pods are gone', () => kubelet.pods.length === 0);
  t.deepEqual(old.map(hasLeft), [false, false, false]);
  t.deepEqual(await readSecrets(), secrets);
  await plane.kubectl('--namespace', NAMESPACE, 'delete', 'pvc,secret', '--selector', 'app=quorumkv');

  await deploy(NAMESPACE, { ...VALUES, backups: { ...VALUES.backups, restore: 'always' } });
  await waitForVoters(3);
  const [pod] = kubelet.pods;
  t.regex(kubelet.pods.flatMap(({ log }) => log).join('\n'), /starting a new cluster from the backup/);
  t.regex(await pod!.exec('kv', 'auth', 'users'), /alice/);
  const restored = await readSecrets();
  t.is(counters.size, 4);
  for (const [key, value] of counters) {
    const headers = { authorization: `Bearer ${restored.token}` };
    t.like(JSON.parse((await call(pod!, `8080/get?key=${key}`, restored.ca, { headers })).body), { value });
  }
  await plane.helm('uninstall', 'quorumkv', '--namespace', NAMESPACE);
  await kubelet.waitFor('all pods are gone', () => kubelet.pods.length === 0);
});

test.serial('the plain manifest, applied as its head says, requires a token and scales', async (t) => {
  const { plane, kubelet, createNamespace } = await kubernetes();
  const manifest = path.join(ROOT, 'deploy/kubernetes/quorumkv.yaml');
  const kubectl = (...args: string[]) => plane.kubectl('--namespace', 'plain', ...args);
  await createNamespace('plain');
  const keys = readFileSync(manifest, 'utf8').match(/--from-literal=[\w-]+=/g) ?? [];
  await kubectl(
    'create',
    'secret',
    'generic',
    'quorumkv',
    // With the line break that a file or `echo` gives them.
    ...keys.map((key, at) => `${key}only-for-this-test-${at}\n`),
  );
  await kubectl('apply', '-f', manifest);
  const areReady = (count: number) => () =>
    kubelet.pods.length === count && kubelet.pods.every(({ isReady }) => isReady);
  await kubelet.waitFor('three pods are ready', areReady(3));
  const [first] = kubelet.pods;
  t.is((await fetch(`http://${first!.sandbox.host.address}:8080/get?key=a`)).status, 401);

  await kubectl('scale', 'statefulset/quorumkv', '--replicas=2');
  await kubelet.waitFor('two pods are left', areReady(2));
  t.deepEqual([...new Set((await first!.exec('kv', 'members', 'list')).match(/quorumkv-\d/g))].sort(), [
    'quorumkv-0',
    'quorumkv-1',
  ]);
});

test.serial('the API server takes the objects of every option', async (t) => {
  const { createNamespace, deploy } = await kubernetes();
  await createNamespace('options');
  // No pod starts, so nothing calls that bucket.
  await t.notThrowsAsync(deploy('options', { ...OPTIONS, replicas: 0 }));
});
