/** The Prometheus alert rules fire when they should. */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { type ExecutionContext } from 'ava';
import { stringify } from 'yaml';
import { needs, program } from '../support/needs.js';

const RULES = path.resolve('deploy/helm/quorumkv/prometheus-alerts.yaml');

/** Has promtool check that these series raise no alert at first, and just this one later. */
function assertAlert(
  t: ExecutionContext,
  alertname: string,
  series: readonly { readonly series: string; readonly values: string }[],
  { at, ...alert }: { readonly at: string; readonly exp_labels: object; readonly exp_annotations: object },
): void {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-alerts-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const file = path.join(folder, 'test.yaml');
  const checks = [
    { eval_time: '10s', alertname, exp_alerts: [] },
    { eval_time: at, alertname, exp_alerts: [alert] },
  ];
  const tests = [{ interval: '10s', input_series: series, alert_rule_test: checks }];
  writeFileSync(file, stringify({ rule_files: [RULES], tests }));
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
  t.is(status, 0, `${stdout}${stderr}`);
}

needs(program('promtool'))('a cluster without a leader raises an alert after half a minute', (t) => {
  const series = ['a', 'b'].map((instance) => ({
    series: `kv_raft_has_leader{job="quorumkv",instance="${instance}"}`,
    values: '1 0x20',
  }));
  assertAlert(t, 'QuorumkvNoLeader', series, {
    at: '2m',
    exp_labels: { severity: 'critical', job: 'quorumkv' },
    exp_annotations: {
      summary: 'quorumkv has no leader: nothing can be written',
      description: 'Bring back nodes until a majority is up.',
    },
  });
});

needs(program('promtool'))('a certificate that every node warns about raises one alert', (t) => {
  const series = ['a', 'b'].map((instance) => ({
    series: `kv_alarm{job="quorumkv",instance="${instance}",type="certificate-expires",level="warning",node="n2"}`,
    values: '1x60',
  }));
  assertAlert(t, 'QuorumkvCertificateExpires', series, {
    at: '6m',
    exp_labels: { severity: 'warning', job: 'quorumkv', node: 'n2' },
    exp_annotations: {
      summary: 'the certificate of n2, or a CA that it trusts, expires soon or has expired',
      description: 'kv health says which. Get new files from kv certs renew or from your own CA.',
    },
  });
});

const createSeries = (name: string, labels: string, values: string) => ({
  series: `${name}{job="quorumkv",instance="a",${labels}}`,
  values,
});

/** A tenant keeps writing at its full quota, ten times a second. */
const FULL_QUOTA = [
  createSeries('kv_alarm', 'type="quota-full",level="warning"', '1x120'),
  createSeries('kv_http_requests_total', 'status="507"', '0+100x120'),
  createSeries('kv_space_refused_writes_total', 'of="prefix"', '0+100x120'),
];

needs(program('promtool'))('a full quota raises its own alert, and adds nothing to others', (t) => {
  assertAlert(t, 'QuorumkvQuotaFull', FULL_QUOTA, {
    at: '6m',
    exp_labels: { severity: 'warning', job: 'quorumkv' },
    exp_annotations: {
      summary: 'the quota of a prefix in quorumkv is full',
      description: 'kv auth quotas shows which. Have its keys deleted, or raise its quota.',
    },
  });
  const errors = createSeries('kv_http_requests_total', 'status="503"', '0+20x120');
  assertAlert(t, 'QuorumkvErrors', [...FULL_QUOTA, errors], {
    at: '15m',
    exp_labels: { severity: 'warning', job: 'quorumkv' },
    exp_annotations: {
      summary: 'quorumkv answers 2 requests a second with an error',
      description: 'GET /cluster/alarms names what is wrong.',
    },
  });
  const refused = createSeries('kv_space_refused_writes_total', 'of="quota"', '0+20x120');
  assertAlert(t, 'QuorumkvSpaceShort', [...FULL_QUOTA, refused], {
    at: '15m',
    exp_labels: { severity: 'critical', job: 'quorumkv', instance: 'a', of: 'quota' },
    exp_annotations: {
      summary: 'a is short of space',
      description: 'Free space on its disk, or raise limits.dataBytes where that is reached.',
    },
  });
});

/** Each queue differs from a healthy one in these figures. */
const QUEUES = {
  healthy: {},
  unused: { workers: 0, active: 0, completed: 0, failed: 0 },
  abandoned: { workers: 0, active: 0, age: 1200 },
  paused: { workers: 0, active: 0, age: 1200, paused: 1 },
  'paused with workers': { age: 1200, paused: 1 },
  // Its worker is too busy to ask for jobs.
  slow: { workers: 0, age: 1200 },
  failing: { failed: 20 },
  dead: { dead: 9 },
};

/** The leader changes after 19 minutes. */
const QUEUE_SERIES = Object.entries(QUEUES).flatMap(([queue, given]) => {
  const figures = { workers: 2, active: 1, dead: 0, age: 0, paused: 0, completed: 10, failed: 1, ...given };
  const create = (name: string, first: number, step = 0, state = '') =>
    Object.entries({ a: `${first}+${step}x113 stale`, b: `_x114 ${first + 114 * step}+${step}x10` }).map(
      ([instance, values]) => ({
        series: `kv_queue_${name}{job="quorumkv",instance="${instance}",queue="${queue}",state="${state}"}`,
        values,
      }),
    );
  return [
    ...create('workers', figures.workers),
    ...create('paused', figures.paused),
    ...create('oldest_job_age_seconds', figures.age),
    ...create('jobs', figures.active, 0, 'active'),
    ...create('jobs', figures.dead, 0, 'dead'),
    ...create('completed_jobs_total', 0, figures.completed),
    ...create('failed_attempts_total', 0, figures.failed),
  ];
});

for (const [alertname, queue, summary, description] of [
  [
    'QuorumkvQueueWithoutWorker',
    'abandoned',
    'abandoned has no worker, and a job has waited for 20m 0s',
    'Start a worker, or check that it names the same queue and namespace.',
  ],
  [
    'QuorumkvQueueSlow',
    'slow',
    'a job of slow has waited for 20m 0s',
    'Add workers, raise the limits of the queue, or look for a handler that hangs.',
  ],
  [
    'QuorumkvJobsFailing',
    'failing',
    'most attempts in failing fail',
    'Read their errors: kv queue jobs NAME delayed.',
  ],
  [
    'QuorumkvDeadJobs',
    'dead',
    'dead has 9 dead jobs',
    'Read their errors, and then retry or remove them: kv queue jobs NAME dead.',
  ],
] as const)
  needs(program('promtool'))(`${alertname} names only the ${queue} queue, across a change of leader`, (t) => {
    assertAlert(t, alertname, QUEUE_SERIES, {
      at: '20m',
      exp_labels: { severity: 'warning', job: 'quorumkv', queue },
      exp_annotations: { summary, description },
    });
  });
