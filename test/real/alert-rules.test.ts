/** The Prometheus alert rules fire when they should. */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { type ExecutionContext } from 'ava';
import { parse, stringify } from 'yaml';
import { needs, program } from '../support/needs.js';

const RULES = path.resolve('deploy/helm/quorumkv/prometheus-alerts.yaml');

/** Has promtool check that these series raise no alert at first, and just this one later. */
function assertAlert(
  t: ExecutionContext,
  alertname: string,
  series: readonly { readonly series: string; readonly values: string }[],
  { at, ...alert }: { readonly at: string; readonly exp_labels: object; readonly exp_annotations: object },
): void {
  const checks = [
    { eval_time: '10s', alertname, exp_alerts: [] },
    { eval_time: at, alertname, exp_alerts: [alert] },
  ];
  runPromtool(t, [{ interval: '10s', input_series: series, alert_rule_test: checks }]);
}

/** @param labels an operator adds these to every alert, to route it */
function runPromtool(t: ExecutionContext, tests: readonly object[], labels = {}): void {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-alerts-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const file = path.join(folder, 'test.yaml');
  const rules = parse(readFileSync(RULES, 'utf8')) as { groups: { rules: { labels?: object }[] }[] };
  for (const rule of rules.groups.flatMap((group) => group.rules)) Object.assign(rule.labels ?? {}, labels);
  writeFileSync(path.join(folder, 'rules.yaml'), stringify(rules));
  writeFileSync(file, stringify({ rule_files: ['rules.yaml'], tests }));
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
      description: 'Bring nodes back until a majority is up.',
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
      description:
        'kv health shows which certificate. Get new files from kv certs renew or from your own CA.',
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
      summary: 'a prefix quota in quorumkv is full',
      description: 'kv auth quotas shows the prefix. Delete keys there, or raise the quota.',
    },
  });
  const errors = createSeries('kv_http_requests_total', 'status="503"', '0+20x120');
  assertAlert(t, 'QuorumkvErrors', [...FULL_QUOTA, errors], {
    at: '15m',
    exp_labels: { severity: 'warning', job: 'quorumkv' },
    exp_annotations: {
      summary: 'quorumkv is returning 2 errors per second',
      description: 'GET /cluster/alarms shows what is wrong.',
    },
  });
  const refused = createSeries('kv_space_refused_writes_total', 'of="quota"', '0+20x120');
  assertAlert(t, 'QuorumkvSpaceShort', [...FULL_QUOTA, refused], {
    at: '15m',
    exp_labels: { severity: 'critical', job: 'quorumkv', instance: 'a', of: 'quota' },
    exp_annotations: {
      summary: 'a is low on space',
      description: 'Free up disk space, or raise limits.dataBytes if the data has reached it.',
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
    'Start a worker, or check that it uses the same queue and namespace.',
  ],
  [
    'QuorumkvQueueSlow',
    'slow',
    'a job in slow has waited for 20m 0s',
    'Add workers, raise the queue limits, or look for a handler that hangs.',
  ],
  [
    'QuorumkvJobsFailing',
    'failing',
    'most attempts in failing are failing',
    'Check their errors: kv queue jobs NAME delayed.',
  ],
  [
    'QuorumkvDeadJobs',
    'dead',
    'dead has 9 dead jobs',
    'Check their errors, then retry or remove them: kv queue jobs NAME dead.',
  ],
] as const)
  needs(program('promtool'))(`${alertname} names only the ${queue} queue, across a change of leader`, (t) => {
    assertAlert(t, alertname, QUEUE_SERIES, {
      at: '20m',
      exp_labels: { severity: 'warning', job: 'quorumkv', queue },
      exp_annotations: { summary, description },
    });
  });

/** Values by series, one per minute. */
type Input = Readonly<Record<string, string>>;

/** A test that exactly these alerts fire at these minutes, each given as `Name severity`. */
function expectFiring(input: Input, firing: Readonly<Record<number, readonly string[]>>): object {
  return {
    name: Object.keys(input).join(' '),
    interval: '1m',
    input_series: Object.entries(input).map(([series, values]) => ({ series, values })),
    promql_expr_test: Object.entries(firing).map(([minute, alerts]) => ({
      expr: 'count by (alertname, severity) (ALERTS{alertstate="firing"})',
      eval_time: `${minute}m`,
      exp_samples: [...new Set(alerts)].map((alert) => ({
        labels: alert.replace(/(.*) (.*)/, '{alertname="Quorumkv$1",severity="$2"}'),
        value: alerts.filter((other) => other === alert).length,
      })),
    })),
  };
}

const metric = (name: string, instance: string, values: string, labels = ''): Input => ({
  [`${name}{job="quorumkv",instance="${instance}",${labels}}`]: values,
});

/** Two nodes report the alarm. */
function alarm(type: string, level: string, values = '1x60', node = 'n3'): Input {
  const labels = `type="${type}",level="${level}",node="${node}"`;
  return { ...metric('kv_alarm', 'a', values, labels), ...metric('kv_alarm', 'b', values, labels) };
}

const UNREACHABLE = alarm('node-unreachable', 'warning');
const LAG = metric('kv_raft_follower_lag_entries', 'a', '20000x60', 'peer="n3"');
const BOTH_LEVELS = ['warning', 'critical'];

/** The alarms with an alert of their own, their levels, and what nodes report along with them. */
const OWN_ALERTS: Readonly<Record<string, readonly [string, readonly string[], Input?]>> = {
  'no-leader': ['NoLeader', ['critical'], metric('kv_raft_has_leader', 'a', '0x60')],
  'node-unreachable': ['NodeDown', ['warning']],
  'no-quorum-margin': ['NodeDown', ['critical'], UNREACHABLE],
  'follower-lags': ['FollowerLags', ['warning'], LAG],
  'quota-full': ['QuotaFull', ['warning']],
  'disk-slow': ['SlowDisk', ['critical']],
  'node-stalled': ['NodeStalled', ['warning']],
  'backup-failing': ['BackupLags', BOTH_LEVELS],
  'certificate-expires': ['CertificateExpires', BOTH_LEVELS],
};

needs(program('promtool'))('every alarm, even a future one, raises one alert with its severity', (t) => {
  const types = readFileSync('api/observability.ts', 'utf8').match(/(?<=^ +\| ')[a-z-]+(?=')/gm)!;
  t.true(types.includes('disk-low'));
  const tests = [...types, 'future-alarm'].flatMap((type) => {
    const [name, levels, others] = OWN_ALERTS[type] ?? ['Alarm', BOTH_LEVELS];
    return levels.map((level) =>
      expectFiring({ ...alarm(type, level), ...others }, { 0: [], 6: [`${name} ${level}`] }),
    );
  });
  runPromtool(t, tests);
});

needs(program('promtool'))('an alarm that changes its level keeps exactly one alert', (t) => {
  const tests = ['clock-differs', 'backup-failing', 'certificate-expires'].flatMap((type) => {
    const name = OWN_ALERTS[type]?.[0] ?? 'Alarm';
    const warning = [`${name} warning`];
    const rising = { ...alarm(type, 'warning', '1x7 stale'), ...alarm(type, 'critical', '_x8 1x3 stale') };
    const flapping = {
      ...alarm(type, 'warning', `${'1 stale '.repeat(4)}1`),
      ...alarm(type, 'critical', `_${' 1 stale'.repeat(4)}`),
    };
    return [
      expectFiring(rising, { 7: warning, 8: warning, 9: [`${name} critical`], 12: [] }),
      expectFiring(flapping, { 6: warning, 7: warning }),
    ];
  });
  runPromtool(t, tests);
});

needs(program('promtool'))('a total outage is critical', (t) => {
  const critical = ['NoLeader critical'];
  const down = [...critical, 'NodeDown warning'];
  const lastNodeDies = {
    ...metric('kv_raft_has_leader', 'a', '0x3 stale'),
    ...metric('up', 'a', '1x3 0x20'),
  };
  const targetsVanish = metric('kv_raft_has_leader', 'a', '1 stale _x18 1');
  runPromtool(t, [
    expectFiring(lastNodeDies, { 3: critical, 4: critical, 15: down }),
    expectFiring(targetsVanish, { 0: [], 2: critical, 19: critical, 20: [] }),
    expectFiring(metric('up', 'a', '0x5'), { 2: down }),
    expectFiring({ 'up{job="quorumkv-manager"}': '0x5' }, { 2: ['NodeDown warning'] }),
    expectFiring({ 'up{job="quorumkv-gateways"}': '0x5' }, { 2: ['NodeDown warning'] }),
    expectFiring({ 'up{job="quorumkv/api-gateway/quorumkv"}': '0x5' }, { 2: down }),
  ]);
});

needs(program('promtool'))('one cause raises one alert, and hides no other cause', (t) => {
  const led = { ...metric('up', 'a', '1x60'), ...metric('kv_raft_has_leader', 'a', '1x60') };
  const dead = { ...metric('up', 'c', '0x60'), ...UNREACHABLE, ...LAG };
  const cutOff = {
    ...metric('kv_raft_has_leader', 'c', '0x60'),
    ...metric('kv_alarm', 'c', '1x60', 'type="no-leader",level="critical"'),
    ...metric('kv_alarm', 'c', '1x60', 'type="backup-failing",level="critical"'),
  };
  const fullDisk = {
    ...metric('kv_space_short', 'c', '1x60', 'of="disk"'),
    ...alarm('disk-low', 'critical'),
  };
  const fullStore = metric('kv_space_short', 'a', '1x60', 'of="quota"');
  const noBackups = {
    ...metric('kv_backup_lag_seconds', 'a', '900x60'),
    ...metric('kv_backup_age_seconds', 'a', '900x60'),
    ...metric('kv_backup_interval_seconds', 'a', '60x60'),
  };
  const slowSyncs = {
    ...metric('kv_log_sync_duration_seconds_bucket', 'c', '0x60', 'le="1"'),
    ...metric('kv_log_sync_duration_seconds_bucket', 'c', '0+9x60', 'le="+Inf"'),
  };
  const cases: readonly (readonly [Input, ...string[]])[] = [
    [{}],
    [dead, 'NodeDown warning'],
    [{ ...dead, ...alarm('no-quorum-margin', 'critical') }, 'NodeDown critical'],
    [{ ...cutOff, ...UNREACHABLE }, 'NodeDown warning'],
    [fullDisk, 'SpaceShort critical'],
    [{ ...fullDisk, ...alarm('disk-low', 'warning', '1x60', 'n1') }, 'SpaceShort critical', 'Alarm warning'],
    [{ ...fullStore, ...alarm('quota-near', 'critical') }, 'SpaceShort critical'],
    [{ ...noBackups, ...alarm('backup-failing', 'critical') }, 'BackupLags critical'],
    [{ ...noBackups, ...alarm('backup-conflict', 'critical') }, 'Alarm critical'],
    [slowSyncs, 'SlowDisk warning'],
    [{ ...slowSyncs, ...alarm('disk-slow', 'critical') }, 'SlowDisk critical'],
    [{ ...alarm('node-stalled', 'warning'), ...alarm('disk-slow', 'critical') }, 'SlowDisk critical'],
  ];
  runPromtool(
    t,
    cases.map(([input, ...alerts]) => expectFiring({ ...led, ...input }, { 32: alerts })),
  );
});

needs(program('promtool'))('a leader without backups.to raises one alert', (t) => {
  // Only instance c lacks the setting, so it has no backup metrics.
  const ledBy = (leader: string): Input => ({
    ...metric('kv_raft_role', 'a', leader === 'a' ? '1x60' : '0x60', 'role="leader"'),
    ...metric('kv_raft_role', 'c', leader === 'c' ? '1x60' : '0x60', 'role="leader"'),
    ...metric('kv_backup_lag_seconds', 'a', '0x10 60+60x50'),
    ...alarm('backup-unset', 'warning'),
    ...alarm('backup-failing', 'warning', '_x10 1x5 stale', ''),
    ...alarm('backup-failing', 'critical', '_x16 1x40', ''),
  });
  const unset = ['Alarm warning'];
  runPromtool(t, [
    expectFiring(ledBy('c'), { 10: unset, 11: ['BackupLags warning'], 17: ['BackupLags critical'] }),
    // This leader has the setting, so its backups fail for another reason.
    expectFiring(ledBy('a'), { 10: unset, 17: [...unset, 'BackupLags critical'] }),
  ]);
});

/** A test that this alert fires, with this severity, in every minute of a range, and then ends. */
function expectLasting(input: Input, alert: string, [first, last]: readonly [number, number]): object {
  const [name, severity, label = ''] = alert.split(' ');
  const expr = `group(ALERTS{alertname="Quorumkv${name}",severity="${severity}",alertstate="firing",${label}})`;
  return {
    ...expectFiring(input, {}),
    name: alert,
    promql_expr_test: Array.from({ length: last - first + 2 }, (_, at) => ({
      expr,
      eval_time: `${first + at}m`,
      exp_samples: first + at > last ? [] : [{ labels: '{}', value: 1 }],
    })),
  };
}

/** In the following sequences, things get worse in minute 33, and all is well from minute 41 on. */
const UNTIL_WORSE = '1x32 stale';
const WHILE_WORSE = '_x33 1x7 stale';
const DOWN_WHILE_WORSE = '1x32 0x7 1x9';
const LASTING = [32, 40] as const;

const until = (name: string, values: string, labels = ''): Input =>
  metric(name, 'a', `${values}x32 stale`, labels);
const ofQueue = (name: string, values: string, labels = ''): Input =>
  until(`kv_queue_${name}`, values, `queue="q",${labels}`);

const SLOW_SYNCS = {
  ...until('kv_log_sync_duration_seconds_bucket', '0', 'le="1"'),
  ...until('kv_log_sync_duration_seconds_bucket', '0+9', 'le="+Inf"'),
};
const FAILING_JOBS = { ...ofQueue('failed_attempts_total', '0+9'), ...ofQueue('completed_jobs_total', '0') };

/** What raises each alert, as reported by the instance `a`. */
const CAUSES: Readonly<Record<string, Input>> = {
  'NodeDown critical': {
    ...alarm('node-unreachable', 'warning', UNTIL_WORSE),
    ...alarm('no-quorum-margin', 'critical', UNTIL_WORSE, ''),
  },
  'NodeDown warning': alarm('node-unreachable', 'warning', UNTIL_WORSE),
  'FollowerLags warning': until('kv_raft_follower_lag_entries', '20000', 'peer="n3"'),
  'LeaderChanges warning': metric('kv_raft_leader_changes_total', 'a', '0+1x26 26x5 stale'),
  'SpaceShort critical': until('kv_space_short', '1', 'of="disk"'),
  'QuotaFull warning': alarm('quota-full', 'warning', UNTIL_WORSE, ''),
  'SlowDisk critical': alarm('disk-slow', 'critical', UNTIL_WORSE),
  'SlowDisk warning': SLOW_SYNCS,
  'NodeStalled warning': alarm('node-stalled', 'warning', UNTIL_WORSE),
  'BackupLags critical': alarm('backup-failing', 'critical', UNTIL_WORSE, ''),
  'BackupLags warning': until('kv_backup_lag_seconds', '90'),
  'BackupOld warning': {
    ...until('kv_backup_age_seconds', '900'),
    ...until('kv_backup_interval_seconds', '60'),
  },
  'CertificateExpires critical': alarm('certificate-expires', 'critical', UNTIL_WORSE),
  'CertificateExpires warning': alarm('certificate-expires', 'warning', UNTIL_WORSE),
  'Alarm critical': alarm('clock-differs', 'critical', UNTIL_WORSE),
  'Alarm warning': alarm('clock-differs', 'warning', UNTIL_WORSE),
  'Errors warning': until('kv_http_requests_total', '0+600', 'status="503"'),
  'QueueWithoutWorker warning': {
    ...ofQueue('oldest_job_age_seconds', '90'),
    ...ofQueue('workers', '0'),
    ...ofQueue('jobs', '0', 'state="active"'),
  },
  'QueueSlow warning': ofQueue('oldest_job_age_seconds', '1200'),
  'JobsFailing warning': FAILING_JOBS,
  'DeadJobs warning': ofQueue('jobs', '9', 'state="dead"'),
};

needs(program('promtool'))('no alert resolves or weakens when the cluster loses its leader', (t) => {
  const rules = readFileSync(RULES, 'utf8').matchAll(/- alert: Quorumkv(\w+)[^]*?severity: (\w+)/g);
  t.deepEqual(
    [...rules].map(([, name, severity]) => `${name} ${severity}`),
    ['NoLeader critical', ...Object.keys(CAUSES)],
  );
  const outage = metric('kv_raft_has_leader', 'b', DOWN_WHILE_WORSE);
  runPromtool(
    t,
    Object.entries(CAUSES).map(([alert, cause]) => expectLasting({ ...cause, ...outage }, alert, LASTING)),
  );
});

needs(program('promtool'))('a label that is added to the rules keeps every alert firing', (t) => {
  // The leader is lost while each cause is still reported, so the live and the held alert overlap.
  const outage = metric('kv_raft_has_leader', 'b', '1x30 0x9 1x9');
  const down = { ...metric('up', 'a', '1 0x39 1x9'), ...metric('kv_raft_has_leader', 'b', '1x50') };
  const tests = [
    expectLasting(down, 'NodeDown warning', [5, 40]),
    ...Object.entries(CAUSES).map(([alert, cause]) => expectLasting({ ...cause, ...outage }, alert, LASTING)),
  ];
  runPromtool(t, tests, { team: 'storage' });
});

needs(program('promtool'))('no alert resolves when the node that it is about dies', (t) => {
  const byNode = [
    'FollowerLags warning',
    'SlowDisk critical',
    'CertificateExpires critical',
    'Alarm warning',
  ];
  const byInstance = ['SpaceShort critical', 'SlowDisk warning'];
  const dead = {
    ...alarm('node-unreachable', 'warning', WHILE_WORSE),
    ...metric('up', 'a', DOWN_WHILE_WORSE),
  };
  const otherDead = {
    ...alarm('node-unreachable', 'warning', WHILE_WORSE, 'n2'),
    ...metric('up', 'a', '1x50'),
  };
  runPromtool(t, [
    ...[...byNode, ...byInstance].map((alert) =>
      expectLasting({ ...CAUSES[alert], ...dead }, alert, LASTING),
    ),
    // The death of another node doesn't keep an alert whose cause is gone.
    ...[...byNode, 'SpaceShort critical'].map((alert) =>
      expectLasting({ ...CAUSES[alert], ...otherDead }, alert, [32, 32]),
    ),
  ]);
});

needs(program('promtool'))('QuorumkvNodeDown stays critical until the danger is over', (t) => {
  const margin = (values: string) => alarm('no-quorum-margin', 'critical', values, '');
  const missed = (values: string) => alarm('node-unreachable', 'warning', values);
  const scraped = metric('up', 'a', '1x50');
  const firstDead = {
    ...scraped,
    ...metric('up', 'c', '0x40 1x9'),
    ...missed(UNTIL_WORSE),
    ...margin(UNTIL_WORSE),
  };
  const secondDies = {
    ...metric('up', 'b', DOWN_WHILE_WORSE),
    ...metric('kv_raft_has_leader', 'a', DOWN_WHILE_WORSE),
  };
  // The survivor's last sample still has a leader, but no sample is from that leader.
  const leaderDies = {
    ...metric('kv_raft_role', 'a', '0x50', 'role="leader"'),
    ...metric('kv_raft_role', 'b', '1x32 stale _x7 1x9', 'role="leader"'),
  };
  const lasting = { ...scraped, ...missed('1x40 stale'), ...margin('1x40 stale') };
  const alert = 'NodeDown critical instance="c"';
  runPromtool(t, [
    expectLasting({ ...firstDead, ...secondDies }, alert, LASTING),
    expectLasting({ ...firstDead, ...leaderDies }, alert, LASTING),
    // Service discovery drops the target.
    expectLasting({ ...lasting, ...metric('up', 'c', '0x32 stale') }, alert, LASTING),
    // A node that only its leader has missed dies.
    expectLasting(
      { ...lasting, ...metric('up', 'c', DOWN_WHILE_WORSE) },
      'NodeDown critical node="n3"',
      LASTING,
    ),
    // The node returns before the majority does, or the margin returns without the node.
    expectLasting({ ...firstDead, ...secondDies, ...metric('up', 'c', '0x35 1x9') }, alert, [32, 35]),
    expectLasting({ ...firstDead, ...missed('1x50') }, alert, [32, 32]),
  ]);
});

needs(program('promtool'))('an alert lasts at least until the alert for a worse state fires', (t) => {
  const conflict = alarm('backup-conflict', 'critical', WHILE_WORSE, '');
  const workersDie = {
    ...metric('kv_queue_oldest_job_age_seconds', 'a', '1200x40 0x9', 'queue="q"'),
    ...metric('kv_queue_workers', 'a', DOWN_WHILE_WORSE, 'queue="q"'),
    ...metric('kv_queue_jobs', 'a', DOWN_WHILE_WORSE, 'queue="q",state="active"'),
  };
  const storeFills = {
    ...alarm('quota-near', 'critical', '1x40 stale', ''),
    ...metric('kv_space_short', 'a', WHILE_WORSE, 'of="quota"'),
  };
  const otherDiskHangs = {
    ...metric('kv_log_sync_duration_seconds_bucket', 'a', '0x50', 'le="1"'),
    ...metric('kv_log_sync_duration_seconds_bucket', 'a', '0+9x36 324x9', 'le="+Inf"'),
    ...alarm('disk-slow', 'critical', WHILE_WORSE),
  };
  runPromtool(t, [
    ...['BackupLags critical', 'BackupLags warning', 'BackupOld warning'].map((alert) =>
      expectLasting({ ...CAUSES[alert], ...conflict }, alert, LASTING),
    ),
    expectLasting(workersDie, 'QueueSlow warning', [32, 34]),
    expectLasting(workersDie, 'QueueWithoutWorker warning', [35, 40]),
    expectLasting({ ...workersDie, ...FAILING_JOBS }, 'JobsFailing warning', [32, 41]),
    expectLasting(storeFills, 'Alarm critical', LASTING),
    expectLasting(otherDiskHangs, 'SlowDisk warning', LASTING),
  ]);
});
