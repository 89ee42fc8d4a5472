/**
 * Which command runs which tests. A name is that of a test file without `.test.ts`, or of a folder
 * with all its files. `test/scripts/lists.test.ts` checks that no file is left out.
 */

const within = (folder, names) => names.map((name) => `${folder}/${name}`);

/**
 * `npm test` runs every file outside of `test/real/`, at its short size. Folders that load the same
 * code share a process, so that V8 compiles that code once. A file belongs to the first suite that
 * names it.
 */
export const SUITES = {
  nodes: [
    ...within('server', ['http', 'etcd', 'rpc', 'overload', 'startup', 'backups', 'engine', 'restart']),
    ...['server/embedded', 'apps/gateway', 'apps/manager', 'robustness/fuzz'],
    ...['apps/cli/edits', 'client/mirror-rights', 'backup/restore'],
  ],
  client: ['client', 'apps/testing', 'robustness/simulation'],
  programs: [
    ...['apps/cli', 'apps/console', 'scripts', 'docs', 'configs', 'system', 'style'],
    ...['persistence', 'snapshot', 'backup'],
  ],
  core: ['server', 'raft', 'membership', 'state-machine', 'store', 'robustness/linearizability'],
};

/**
 * `npm run test:long` runs these files whole, at their long size, since they check each new route,
 * command, actor or example. Of the other files of `npm test`, it runs each `longTest`.
 */
export const WHOLE = [
  ...['server/http/access-table', 'server/http/contract', 'server/http/key-operations', 'apps/cli/secrets'],
  ...[
    'state-machine/generator',
    'robustness/simulation/first-seeds',
    'robustness/simulation/liveness/liveness',
    'apps/testing/docs',
  ],
  ...['client/readme', 'client/order'],
];

/** `npm run test:long` also runs these, from `test/real/`, except what `RELEASE` names. */
export const LONG = [
  // Earlier releases, and the installed package.
  ...['upgrade-data', 'packages', 'upgrade', 'previous-manual', 'recovery'],
  // Whole clusters, the programs, and the workloads of the simulator.
  'slow',
  // Kills, power cuts, faults of disks, and floods.
  ...['disk', 'jobs', 'overload', 'sweeps'],
  // An operator's mistakes with files and addresses.
  'mistakes',
  // Callers on other machines.
  'protected-mode',
  // Programs in other languages, and their proxies.
  ...['python-client', 'nginx'],
  // What people see.
  ...['manual', 'console', 'terminal', 'kept-changes', 'configuration'],
  // The answers of etcd, and of BullMQ on Valkey.
  ...['differential', 'etcd-conformance', 'etcd-watch', 'etcd-wire-format'],
  ...['bullmq/differential', 'alert-rules', 'load-balancer', 'helm/chart', 'workflows', 'ci-run'],
];

/**
 * `npm run test:release` runs these, from `test/real/`. It also runs each file that imports
 * `test/real/matrix.ts` in all its variants, and each that imports `test/support/size.ts` at its
 * long size.
 */
export const RELEASE = [
  // Other runtimes and systems.
  ...['node-releases', 'runtimes', 'systems', 'embedded', 'rocksdb', 'image'],
  // Kubernetes, and the other programs that use etcd.
  ...['helm', 'helm/recovery', 'kubernetes', 'kubernetes-move', 'kubeadm'],
  ...['etcdctl', 'vault', 'patroni', 'coredns', 'traefik', 'etcd3', 'move', 'move-guides'],
  // Frameworks, and the programs that the guides use.
  ...['bullmq/nestjs', 'bullmq/releases', 'socket.io', 'adapters', 'keyv', 'keyv-6'],
  ...['postgresql', 'python-worker', 'neighbours', 'pm2', 'backups', 'libreoffice'],
  // Further cases and seeds of what the long list checks.
  ...within('slow/integration', ['cluster-identity', 'member-mistakes', 'membership-refusals']),
  ...within('slow/integration', ['damaged-state', 'disk-faults', 'mirror', 'network', 'backup']),
  ...within('slow/startup', ['copies', 'separate-clusters', 'requested-recovery', 'slow-dns', 'stale-names']),
  ...within('slow/backups', ['takeover', 'surroundings', 'clock', 'dates', 'lost-cluster', 'auto-restore']),
  ...within('slow', ['cli/reclaim', 'programs/scheduler', 'programs/testing-package', 'failover/import']),
  ...within('slow/programs', ['both-packages']),
  ...within('slow/isolated', ['embedded-exit', 's3-credentials']),
  ...within('sweeps', ['seeds', 'regions', 'history', 'replacement', 'total-losses', 'counts']),
  ...['sweeps/applications', 'recovery/examples', 'recovery/fleet'],
  ...['jobs/handlers', 'jobs/orders', 'bullmq/full-quota', 'bullmq/restore'],
  ...within('disk', ['embedded', 'full-member', 'disk-space', 'slow-syncs', 'linearizability']),
  ...['clocks', 'recovery/archive', 'recovery/restarts', 'application-guides'],
  ...within('mistakes', ['directories', 'restores', 'addresses']),
  ...within('console', ['many-keys', 'mounted', 'nodes', 'questions', 'queues', 'store']),
  // Linearizability with slow disks and dropped packets.
  'machine-faults',
  // Linearizability and backups while an upgrade raises the state format.
  'format-change',
  // What a quiet cluster and its clients keep over time.
  'ageing',
  // The project's own tools.
  ...['bench', 'sweeps/mutants', 'sweeps/reverts'],
  ...within('slow/programs', ['bench', 'clone-commands', 'test-command']),
];

/**
 * The runs that take minutes, the longest first. They start before the others, so that none of them
 * is left to run alone at the end.
 */
export const LONGEST = [
  ...within('real', ['mistakes/files', 'packages', 'slow/programs', 'manual', 'slow/integration']),
  ...within('real', ['upgrade', 'slow/backups', 'slow/simulation', 'slow/cli', 'jobs/transfers']),
  ...within('real', ['slow/startup', 'mistakes/addresses', 'etcdctl', 'helm', 'kept-changes/story']),
  ...['real/upgrade-data', 'nodes', 'client', 'programs', 'core'],
];

/**
 * These spend most of their time waiting for leases and timers. They take turns in a process beside
 * the others, so that they keep no CPU idle.
 */
export const WAITING = [
  ...['slow/backups', 'jobs/handlers', 'jobs/transfers', 'jobs/orders', 'clocks'],
  ...['sweeps/total-losses', 'etcdctl', 'patroni', 'vault', 'machine-faults', 'recovery/examples'],
  'recovery/fleet',
];

/** The sizes of `test:long` and `test:release`. With `FULL_SIZES=true`, the defaults apply. */
export const REDUCED_SIZES = {
  REAL_SCALE: '0.1',
  LAST_SEED: '60',
  DATE_SEEDS: '4',
  DIFFERENTIAL_ANSWERS: '2000',
  BULLMQ_SEEDS: '1',
};
