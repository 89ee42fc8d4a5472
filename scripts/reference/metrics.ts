/** The reference of the metrics, from a scrape of each registry after one sample of every kind. */

import { createMetrics as createGatewayMetrics } from '../../apps/gateway/metrics.js';
import { EtcdMetrics } from '../../server/metrics/etcd-metrics.js';
import { createMetrics } from '../../server/metrics/metrics.js';
import { code, page, sentence, table, type Block } from './markdown.js';

export async function metricsPage(): Promise<string> {
  const node = createMetrics({
    node: () => undefined,
    snapshots: () => [],
    engine: () => [],
    log: () => ({ files: 0, bytes: 0 }),
    space: () => undefined,
  });
  node.request('GET', '/get', 200, 0);
  // Some metrics have samples only in a running node.
  const declared = node.registry.getMetricsAsArray() as readonly { name: string; labelNames?: string[] }[];
  const labels = new Map(declared.map(({ name, labelNames }) => [name, labelNames ?? []]));

  const etcd = new EtcdMetrics(
    { ...node, text: () => Promise.resolve('') },
    {
      memberId: 1,
      isLeader: () => false,
      isLearner: () => false,
      revision: () => 1,
      compactRevision: () => 0,
      authRevision: () => 0,
      space: () => undefined,
    },
  );
  etcd.startCall('etcdserverpb.KV/Put', false)(0, 0);
  etcd.recordPeerCall({ type: 'AppendEntries', to: 'node2', durationMs: 0, isHeartbeat: true });
  etcd.recordPeerCall({ type: 'AppendEntries', to: 'node2', durationMs: 0, error: 'timeout' });

  const gateway = createGatewayMetrics();
  gateway.begin('GET')(200);
  gateway.onRetry('node1', 'timeout');

  return page(
    'Metrics',
    'server/metrics/ and apps/gateway/metrics.ts',
    'Every node serves these metrics at `GET /metrics`, in the Prometheus text format. ' +
      'The repository has [alerts](../../deploy/helm/quorumkv/prometheus-alerts.yaml) and a ' +
      '[Grafana dashboard](../grafana-dashboard.json) for them.',
    '## A node',
    'A node also reports the usual Node.js process metrics, named `process_*` and `nodejs_*`.',
    describeScrape(await node.registry.metrics(), labels),
    '## The etcd API',
    'On `etcd.addr`, `GET /metrics` adds these, so that etcd alerts and dashboards keep working.',
    describeScrape(await etcd.text()),
    '## `kv-gateway`',
    describeScrape(await gateway.text()),
  );
}

function describeScrape(text: string, declared?: ReadonlyMap<string, readonly string[]>): Block {
  const metrics = [...text.matchAll(/^# HELP (\w+) (.*)\n# TYPE \w+ (\w+)(?:\n\w+\{(.*)\})?/gm)];
  const rows = metrics.map(([, name = '', help = '', type = '', sample = '']) => {
    const sampled = [...sample.matchAll(/(\w+)="/g)].map(([, label = '']) => label);
    const labels = new Set([...(declared?.get(name) ?? []), ...sampled.filter((label) => label !== 'le')]);
    return [code(name), type, [...labels].map(code).join(', '), sentence(help)];
  });
  rows.sort(([a = ''], [b = '']) => (a < b ? -1 : 1));
  return table(['Metric', 'Type', 'Labels', 'Description'], rows);
}
