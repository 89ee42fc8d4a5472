/** What the chart renders, without a cluster. */

import { cpSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { parse, parseAllDocuments } from 'yaml';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { load } from '../../configs/fixture.js';
import { needs, program } from '../../support/needs.js';
import { run, temporaryFolder } from '../programs.js';
import type { PodObject } from '../../release/helm/pod.js';
import { CHART, OPTIONS } from './values.js';

const test = needs(program('helm'), program('promtool'));

interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly namespace?: string };
  readonly data: Readonly<Record<string, string>>;
  readonly spec: object;
}

const OPERATORS = {
  tls: { certManager: { issuerRef: { name: 'internal', kind: 'ClusterIssuer' } } },
  metrics: { serviceMonitor: { enabled: true }, prometheusRule: { enabled: true } },
};

const objectsIn = (text: string): Manifest[] =>
  parseAllDocuments(text).map((document) => document.toJS() as Manifest);

function helm(t: ExecutionContext, args: readonly string[], values: object): Promise<string> {
  const folder = temporaryFolder(t);
  writeFileSync(path.join(folder, 'values.json'), JSON.stringify(values));
  return run(folder, ['helm', ...args, CHART, '--namespace', 'ns', '--values', 'values.json'], {
    HOME: folder,
  });
}

async function render(t: ExecutionContext, values: object) {
  const objects = objectsIn(await helm(t, ['template', 'kv'], values));
  return (kind: string) => objects.find((object) => object.kind === kind);
}

test('helm lint passes, with the defaults and with every option', async (t) => {
  for (const values of [{}, { ...OPTIONS, ...OPERATORS }])
    t.regex(await helm(t, ['lint', '--strict'], values), /0 chart\(s\) failed/);
});

needs(program('helm'), program('openssl'))(
  'the generated certificate passes the strict check, as in Python',
  async (t) => {
    const secrets = objectsIn(await helm(t, ['template', 'kv'], {})).filter(({ kind }) => kind === 'Secret');
    const { data } = secrets.find((secret) => 'tls.crt' in secret.data)!;
    const folder = temporaryFolder(t);
    for (const name of ['ca.crt', 'tls.crt']) writeFileSync(path.join(folder, name), data[name]!, 'base64');
    t.is(
      await run(folder, ['openssl', 'verify', '-x509_strict', '-CAfile', 'ca.crt', 'tls.crt']),
      'tls.crt: OK',
    );
  },
);

test('the plain manifest is what the chart renders', async (t) => {
  const rendered = await run(ROOT, ['bash', 'deploy/helm/render-manifest.sh'], { HOME: temporaryFolder(t) });
  const manifest = readFileSync(path.join(ROOT, 'deploy/kubernetes/quorumkv.yaml'), 'utf8');
  t.deepEqual(
    objectsIn(manifest),
    objectsIn(rendered),
    'render it again with deploy/helm/render-manifest.sh',
  );
});

test('a node takes the settings of every option', async (t) => {
  const find = await render(t, { ...OPTIONS, ...OPERATORS });
  const secrets = ['KV_TOKEN', 'PEER_SECRET', 'METRICS_TOKEN'].map(
    (name) => [name, `only-for-a-test-${name}`] as const,
  );
  const env = { ...Object.fromEntries(secrets), POD_NAME: 'kv-quorumkv-0', POD_NAMESPACE: 'ns' };
  t.like(load(t, find('ConfigMap')!.data['node.yaml']!, env), {
    auth: { clients: [{ name: 'admin' }, { name: 'metrics', rights: 'metrics' }, { name: 'app' }] },
    backups: { to: 's3://bucket/prefix', keep: 7, restore: 'if-exists', s3: { credentialChain: false } },
    etcd: { advertisedAddr: 'kv-quorumkv-0.kv-quorumkv-nodes.ns.svc:2379' },
    limits: { pendingRequests: 1_000_000 },
    http: { fastPath: false },
  });
});

test('pods can be told to wait beside an archive, which rules out recovery.restoreAt', async (t) => {
  const backups = { to: 's3://bucket', restore: 'manual' };
  const find = await render(t, { backups });
  t.like(parse(find('ConfigMap')!.data['node.yaml']!), { backups });
  const time = '2020-01-01T00:00:00Z';
  await t.throwsAsync(render(t, { backups, recovery: { restoreAt: time, requestedAt: time } }), {
    message: /restoreAt needs .* if-exists or always/,
  });
});

test('a node learns which pod forces a new cluster, and which ones rejoin', async (t) => {
  const actions = { forceNewCluster: 'kv-quorumkv-0', rejoin: ['kv-quorumkv-1', 'kv-quorumkv-2'] };
  const find = await render(t, { recovery: { ...actions, requestedAt: '2020-01-01T00:00:00Z' } });
  t.like(parse(find('ConfigMap')!.data['node.yaml']!), { recovery: actions });
});

test('cert-manager is asked for both usages, and the alert rules watch only this release', async (t) => {
  const find = await render(t, { ...OPERATORS, auth: { existingSecret: 'own' } });
  t.is(find('Secret'), undefined);
  t.like(find('Certificate')!.spec, {
    secretName: 'kv-quorumkv-tls',
    usages: ['digital signature', 'server auth', 'client auth'],
  });
  const job = 'quorumkv/ns/kv-quorumkv';
  t.like(find('ServiceMonitor')!.spec, {
    endpoints: [{ authorization: { credentials: { name: 'own' } }, relabelings: [{ replacement: job }] }],
  });
  const rules = find('PrometheusRule')!.spec as { groups: { rules: { expr: string }[] }[] };
  for (const { expr } of rules.groups.flatMap((group) => group.rules))
    t.is(
      expr.split(`{job="${job}"`).length - 1,
      expr.match(/\b(kv_\w+|up|ALERTS|quorumkv:\w+)\b/g)!.length,
      expr,
    );
  const folder = temporaryFolder(t);
  writeFileSync(path.join(folder, 'rules.json'), JSON.stringify(rules));
  t.regex(await run(folder, ['promtool', 'check', 'rules', 'rules.json']), /SUCCESS/);
});

const podOf = (set: Manifest | undefined): PodObject => (set!.spec as { template: PodObject }).template;

test('every object names its namespace', async (t) => {
  for (const values of [{}, { ...OPTIONS, ...OPERATORS }])
    for (const { kind, metadata } of objectsIn(await helm(t, ['template', 'kv'], values)))
      t.is(metadata.namespace, 'ns', kind);
});

test('the cluster is named after its release, unless the values name it', async (t) => {
  const renderName = async (values: object) => {
    const [{ env }] = podOf((await render(t, values))('StatefulSet')).spec.containers;
    return env.find(({ name }) => name === 'KV_CLUSTER_NAME')?.value;
  };
  t.is(await renderName({}), '$(POD_NAMESPACE).kv-quorumkv');
  t.is(await renderName({ config: { cluster: { name: 'own' } } }), undefined);
  t.is(await renderName({ extraEnv: [{ name: 'KV_CLUSTER_NAME', value: 'own' }] }), 'own');
});

test('in a parent chart, pods on OpenShift have no ids', async (t) => {
  const folder = temporaryFolder(t);
  cpSync(CHART, path.join(folder, 'charts/quorumkv'), { recursive: true });
  const chart = { apiVersion: 'v2', name: 'parent', version: '1.0.0' };
  const dependencies = [{ name: 'quorumkv', version: '*' }];
  writeFileSync(path.join(folder, 'Chart.yaml'), JSON.stringify({ ...chart, dependencies }));
  const renderIds = async (quorumkv: object, ...flags: string[]) => {
    writeFileSync(path.join(folder, 'values.yaml'), JSON.stringify({ quorumkv }));
    const text = await run(folder, ['helm', 'template', '.', ...flags], { HOME: folder });
    return [...(text.match(/(?<=(runAsUser|runAsGroup|fsGroup): )\d+/g) ?? [])];
  };
  const onOpenShift = '--api-versions=security.openshift.io/v1';
  const podSecurityContext = { runAsUser: null, runAsGroup: null, fsGroup: null };
  t.deepEqual(await renderIds({ podSecurityContext }, onOpenShift), []);
  t.deepEqual(await renderIds({ openShift: true, podSecurityContext: { fsGroup: 7 } }), ['7']);
  t.deepEqual(await renderIds({ openShift: false }, onOpenShift), ['1000', '1000', '1000']);
});

test('misspelt and contradictory values are refused', async (t) => {
  for (const [values, message] of [
    [{ replicaCount: 5 }, /replicaCount/],
    [{ backups: { to: '/a/folder/of/one/pod' } }, /backups.to/],
    [
      { backups: { to: 's3://bucket', existingClaim: 'archive' } },
      /can't be combined with backups\.existingClaim/,
    ],
    [{ tls: { ...OPERATORS.tls, existingSecret: 'own' } }, /can't be combined with tls\.certManager/],
    [{ tls: { enabled: false, existingSecret: 'own' } }, /need tls\.enabled/],
    [{ recovery: { forceNewCluster: 'kv-quorumkv-0' } }, /needs recovery\.requestedAt/],
    [{ recovery: { rejoin: ['quorumkv-0'] } }, /quorumkv-0 is not a pod of this release/],
    [{ recovery: { rejoin: ['kv-quorumkv-0'], requestedAt: '2999-01-01T00:00:00Z' } }, /in the future/],
  ] as const)
    await t.throwsAsync(render(t, values), { message });
});
