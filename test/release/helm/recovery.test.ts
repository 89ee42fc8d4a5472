/**
 * A release of the previous chart is upgraded, and then has a bad day. The tests are the steps of
 * one story, and follow "Recover" in `docs/operations/helm.md`.
 */

import { cpSync } from 'node:fs';
import path from 'node:path';
import { got } from 'got';
import type { StatusResponse } from '../../../api/types.js';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { shared, type Scope } from '../../support/shared-fixture.js';
import { needs, program } from '../../support/needs.js';
import { run } from '../../real/programs.js';
import { startKubernetes } from './cluster.js';
import { buildPreviousRelease, PREVIOUS_RELEASE, PREVIOUS_VERSION } from '../../real/releases.js';
import { NAMESPACES } from '../../real/helm/network.js';
import { findVolume, readSecret, type Pod } from './pod.js';

const test = needs(program('helm'), program('kube-apiserver'), NAMESPACES);

const VALUES = { stopDelaySeconds: 0, backups: { existingClaim: 'archive' } };
const ARCHIVE = '/var/backups/quorumkv';
const SECRETS = ['quorumkv', 'quorumkv-tls'];
const OWN_SECRETS = { auth: { existingSecret: SECRETS[0] }, tls: { existingSecret: SECRETS[1] } };

const kubernetes = shared(startKubernetes);

/** The release in a namespace. */
async function releaseIn(namespace: string) {
  const { api, plane, kubelet, deploy } = await kubernetes();
  const pods = (): Pod[] => kubelet.pods.filter(({ object }) => object.metadata.namespace === namespace);
  const kubectl = (...args: string[]) => plane.kubectl('--namespace', namespace, ...args);
  const waitForPods = (count: number, holds = (pod: Pod) => pod.isReady) =>
    kubelet.waitFor(
      `${namespace} has ${count} such pods`,
      () => pods().length === count && pods().every(holds),
    );
  const ask = async <Answer>(route: string, json?: object): Promise<Answer> => {
    const [auth, tls] = await readSecrets();
    return got(`https://${pods()[0]!.sandbox.host.address}:8080${route}`, {
      // A copy has the certificate of its original.
      headers: { host: 'quorumkv', authorization: `Bearer ${auth!['admin-token']}` },
      https: { certificateAuthority: tls!['ca.crt']! },
      throwHttpErrors: false,
      retry: { limit: 0 },
      ...(json && { method: 'POST', json }),
    }).json();
  };
  const readSecrets = () => Promise.all(SECRETS.map((name) => readSecret(api, namespace, name)));
  return {
    ...{ pods, kubectl, waitForPods, ask, readSecrets },
    kv: (...args: string[]) => pods()[0]!.exec('kv', '--timeout=60s', ...args),
    upgrade: (values: object) => deploy(namespace, values, ['--reuse-values']),
    async scale(replicas: number, holds?: (pod: Pod) => boolean): Promise<void> {
      await kubectl('scale', 'statefulset/quorumkv', `--replicas=${replicas}`);
      await waitForPods(replicas, holds);
    },
    async restart(): Promise<void> {
      const old = pods();
      await kubectl('delete', 'pods', '--selector=app=quorumkv', '--wait=false');
      await waitForPods(old.length, (pod) => pod.isReady && !old.includes(pod));
    },
    createClaim: (name: string, volumeName?: string) =>
      api.create(`/api/v1/namespaces/${namespace}/persistentvolumeclaims`, {
        metadata: { name },
        spec: { volumeName, accessModes: ['ReadWriteMany'], resources: { requests: { storage: '1Gi' } } },
      }),
  };
}

/** Without `node_modules`, since a pod gets today's dependencies. */
async function bundlePreviousRelease(t: Scope, parent: string): Promise<string> {
  const { clone } = await buildPreviousRelease(t);
  const folder = path.join(parent, PREVIOUS_RELEASE);
  await run(parent, ['git', 'clone', '--quiet', '--shared', '--no-checkout', ROOT, folder]);
  await run(folder, ['git', 'checkout', '--quiet', PREVIOUS_RELEASE]);
  for (const built of ['dist/bundle', 'dist/vendor'])
    cpSync(path.join(clone, built), path.join(folder, built), { recursive: true });
  return folder;
}

/** The value that a waiting pod offers for a setting. */
const findOffer = ({ log }: Pod, setting: string): string | undefined =>
  new RegExp(`${setting}: ([\\w@-]+)`).exec(log.join('\n'))?.[1];

test.serial('the previous chart runs the nodes of its release', async (t) => {
  const { machine, createNamespace, deploy } = await kubernetes();
  const store = await releaseIn('store');
  const previous = await bundlePreviousRelease(t, machine.folder);
  const chart = path.join(previous, 'deploy/helm/quorumkv');
  machine.images.set('quorumkv:previous', previous);
  await createNamespace('store');
  await store.createClaim('archive', 'shared');
  await deploy('store', { ...VALUES, image: { tag: 'previous' } }, [], chart);
  await store.waitForPods(3);
  await store.kv('set', 'before', 'the upgrade');
  t.like(await store.ask('/status'), { version: PREVIOUS_VERSION });
});

test.serial(
  'it upgrades in place with its archive, and keeps Secrets that the values now name',
  async (t) => {
    const store = await releaseIn('store');
    const [old, secrets] = [store.pods(), await store.readSecrets()];
    const { clusterId } = await store.ask<StatusResponse>('/status');

    await store.upgrade({ ...OWN_SECRETS, image: { tag: '' } });
    for (const replaced of old.toReversed()) await store.waitForPods(3, (pod) => pod !== replaced);
    await store.waitForPods(3);
    t.like(await store.ask('/status'), { clusterId, cluster: 'store.quorumkv' });
    await store.kv('set', 'after', 'the upgrade');
    // It needs a temporary folder.
    await store.kv('backups', 'verify', '--from', ARCHIVE);
    await store.upgrade({});
    t.deepEqual(await store.readSecrets(), secrets);
  },
);

test.serial('a Secret that lacks a key is refused before anything changes', async (t) => {
  const store = await releaseIn('store');
  await store.kubectl(
    'create',
    'secret',
    'generic',
    'own',
    '--from-literal=tls.crt=a',
    '--from-literal=tls.key=b',
  );
  const own = { existingSecret: 'own' };
  for (const [values, message] of [
    [{ tls: own }, /tls\.existingSecret: the Secret own has no key ca\.crt, only \[tls\.crt, tls\.key\]/],
    [{ auth: own }, /has no key admin-token/],
    [{ backups: { to: 's3://bucket', existingClaim: '', s3: own } }, /has no key AWS_ACCESS_KEY_ID/],
  ] as const)
    await t.throwsAsync(store.upgrade(values), { message });
});

test.serial(
  'while it is paused, a second release with the same backups leaves its archive alone',
  async (t) => {
    const { createNamespace, deploy } = await kubernetes();
    const [store, second] = [await releaseIn('store'), await releaseIn('second')];
    await store.scale(0);
    await createNamespace('second');
    await second.createClaim('archive', 'shared');
    await deploy('second', { ...VALUES, replicas: 1 });
    await second.waitForPods(
      1,
      (pod) => pod.isReady || (pod.hasStarted && findOffer(pod, 'takeOver') !== undefined),
    );
    t.false(second.pods()[0]!.isReady, 'it has taken the archive');
    t.regex(
      (await second.ask<{ reason: string }>('/readyz')).reason,
      /belongs to a cluster with a different cluster\.name/,
    );
    await second.scale(0);
  },
);

test.serial('scaled from 0 to 1, the pod says what it lacks; Helm keeps what kubectl has set', async (t) => {
  const { kubelet } = await kubernetes();
  const store = await releaseIn('store');
  await store.scale(1, (pod) => pod.hasStarted);
  const cause = /2 of 3 voters are unreachable \(quorumkv-1, quorumkv-2\).* 3 replicas/;
  await kubelet.waitFor('it names the cause', async () =>
    cause.test(JSON.stringify(await store.ask('/readyz'))),
  );
  t.regex(await store.upgrade({}), /kubectl scale has set 1 replicas/);
  await store.scale(3);
});

test.serial('Helm upgrades after kubectl scale, and follows a changed value again', async (t) => {
  const { createNamespace, deploy } = await kubernetes();
  const { kubectl } = await releaseIn('scaled');
  const readReplicas = () => kubectl('get', 'statefulset/quorumkv', '--output=jsonpath={.spec.replicas}');
  // Without their account, no pods are created.
  const values = { serviceAccount: { create: false, name: 'missing' }, tls: { enabled: false } };
  await createNamespace('scaled');
  await deploy('scaled', values);
  await kubectl('scale', 'statefulset/quorumkv', '--replicas=5');
  await deploy('scaled', values);
  t.is(await readReplicas(), '5');
  await deploy('scaled', { ...values, replicas: 7 }, ['--force-conflicts']);
  t.is(await readReplicas(), '7');
});

test.serial('a copy in another namespace waits, until it is made a cluster of its own', async (t) => {
  const { api, machine, createNamespace, deploy } = await kubernetes();
  const [store, copy] = [await releaseIn('store'), await releaseIn('copy')];
  await createNamespace('copy');
  const [stringData] = await store.readSecrets();
  await api.create('/api/v1/namespaces/copy/secrets', { metadata: { name: 'quorumkv' }, stringData });
  const claim = 'data-quorumkv-0';
  await copy.createClaim(claim);
  // Its seat is free for as long as the copy waits.
  await store.pods()[0]!.kill();
  const [from, to] = [await findVolume(machine, 'store', claim), await findVolume(machine, 'copy', claim)];
  cpSync(from, to, { recursive: true });
  await run(to, ['chown', '-R', '1000:1000', '.']);
  await deploy('copy', { stopDelaySeconds: 0, replicas: 1, auth: OWN_SECRETS.auth });
  await copy.waitForPods(1, (pod) => pod.hasStarted && findOffer(pod, 'acceptCopy') !== undefined);
  t.like(await copy.ask('/set', { key: 'after', value: 'the copy' }), { outcome: 'not-applied' });

  await copy.upgrade({ recovery: { requestedAt: new Date(), forceNewCluster: 'quorumkv-0' } });
  await copy.restart();
  t.like(await copy.ask('/get?key=after'), { value: 'the upgrade' });
  await Promise.all([copy.scale(0), store.restart()]);
});

test.serial('recovery.restoreAt takes empty volumes back to a moment', async (t) => {
  const store = await releaseIn('store');
  const restoreAt = new Date();
  await store.kv('set', 'after', 'a mistake');
  await store.scale(0);
  await store.kubectl('delete', 'pvc', '--selector=app=quorumkv');
  await store.upgrade({ recovery: { requestedAt: new Date(), restoreAt } });
  await store.scale(3);
  for (const key of ['before', 'after']) t.is(await store.kv('get', key), 'the upgrade');
});
