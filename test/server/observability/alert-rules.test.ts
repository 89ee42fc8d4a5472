/** The Prometheus alert rules only use existing metrics, and fire when they should. */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test from 'ava';
import { stringify } from 'yaml';
import { createMetrics } from '../../../server/metrics/metrics.js';
import { needs, program } from '../../needs.js';

const RULES = path.resolve('docs/prometheus-alerts.yaml');

test('every metric of the rules is exported by a node', async (t) => {
  const text = await createMetrics({
    node: () => undefined,
    snapshots: () => [],
    engine: () => [],
    log: () => ({ files: 0, bytes: 0 }),
    space: () => undefined,
  }).text();
  const named = [...readFileSync(RULES, 'utf8').matchAll(/\bkv_\w+/g)].map(([name]) => name);
  t.true(named.length > 5);
  for (const name of named) t.true(text.includes(`# TYPE ${name.replace(/_bucket$/, '')} `), name);
});

needs(program('promtool'))('a cluster without a leader raises an alert after half a minute', (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-alerts-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const file = path.join(folder, 'test.yaml');
  const series = ['a', 'b'].map((instance) => ({
    series: `kv_raft_has_leader{job="quorumkv",instance="${instance}"}`,
    values: '1 0x20',
  }));
  const alert = {
    exp_labels: { severity: 'critical', job: 'quorumkv' },
    exp_annotations: {
      summary: 'quorumkv has no leader: nothing can be written',
      description: 'Bring back nodes until a majority is up.',
    },
  };
  const alertname = 'QuorumkvNoLeader';
  writeFileSync(
    file,
    stringify({
      rule_files: [RULES],
      tests: [
        {
          interval: '10s',
          input_series: series,
          alert_rule_test: [
            { eval_time: '10s', alertname, exp_alerts: [] },
            { eval_time: '2m', alertname, exp_alerts: [alert] },
          ],
        },
      ],
    }),
  );
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
  t.is(status, 0, `${stdout}${stderr}`);
});
