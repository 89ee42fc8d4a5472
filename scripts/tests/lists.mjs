/**
 * Which command runs which tests. A name is that of a test file without `.test.ts`, or of a folder
 * with all its files. `test/scripts/lists.test.ts` checks that no file is left out.
 */

/**
 * `npm test` runs every file outside of `test/real/`, at its short size. Folders that load the same
 * code share a process, so that V8 compiles that code once. A file belongs to the first suite that
 * names it. The suites start in this order, so the slowest come first.
 */
export const SUITES = {
  testing: ['testing', 'simulation'],
  http: ['server/http', 'server/etcd', 'server/rpc', 'gateway', 'manager', 'fuzz', 'overload'],
  nodes: ['server/startup', 'server/backups', 'server/engine', 'integration', 'restore', 'embedded'],
  programs: ['cli', 'bullmq', 'identity', 'scripts', 'manual', 'configs', 'console', 'bench', 'style'],
  service: ['server'],
  client: ['client'],
  storage: ['persistence', 'snapshot', 'backup'],
  core: ['raft', 'membership', 'kv', 'queues', 'machine', 'store', 'linearizability'],
};

/**
 * `npm run test:long` runs these, from `test/real/`, in this order. It also runs the tests that
 * use `test/size.ts`, at their long size.
 */
export const LONG = [
  // Earlier releases, and the installed package. These also build and pack what others need.
  ...['upgrade-data', 'packages', 'upgrade', 'previous-release', 'recovery', 'written-records'],
  // Whole clusters, the programs, and the workloads of the simulator.
  'slow',
  // Kills, power cuts, faults of disks and clocks, and floods.
  ...['disk', 'jobs', 'clocks', 'overload'],
  ...['seeds', 'kills', 'damage', 'history', 'counts', 'replacement'].map((name) => `sweeps/${name}`),
  ...['regions', 'fuzz', 'parsers', 'watch-soak', 'total-losses'].map((name) => `sweeps/${name}`),
  // An operator's mistakes with files and addresses.
  'mistakes',
  // What people see.
  ...['manual', 'console', 'terminal', 'kept-changes', 'configuration'],
  // The answers of etcd, and of BullMQ on Valkey.
  ...['differential', 'etcdctl', 'etcd-conformance', 'etcd-watch', 'etcd-wire-format'],
  ...['bullmq/differential', 'bullmq/full-quota', 'bullmq/restore'],
  ...['alert-rules', 'helm/chart', 'workflows'],
];

/**
 * `npm run test:release` runs these, from `test/real/`, in this order. It also runs each file that
 * imports `test/real/matrix.ts`, in all its variants.
 */
export const RELEASE = [
  // Other runtimes and systems.
  ...['node-releases', 'runtimes', 'systems', 'embedded', 'rocksdb', 'image'],
  // Kubernetes, and the other programs that use etcd.
  ...['helm', 'helm/recovery', 'kubernetes', 'kubernetes-move', 'kubeadm'],
  ...['vault', 'patroni', 'coredns', 'traefik', 'etcd3', 'move', 'move-guides'],
  // Frameworks, and the programs that the guides use.
  ...['bullmq/nestjs', 'bullmq/releases', 'socket.io', 'adapters', 'keyv', 'keyv-6'],
  ...['postgresql', 'python-worker', 'neighbours', 'backups'],
  // The project's own tools.
  ...['bench', 'sweeps/mutants', 'sweeps/reverts'],
];

/**
 * These spend most of their time waiting for leases and timers. They take turns in a process beside
 * the others, so that they keep no CPU idle.
 */
export const WAITING = [
  ...['slow/backups', 'jobs/handlers', 'jobs/transfers', 'jobs/orders', 'clocks'],
  ...['sweeps/total-losses', 'etcdctl', 'patroni', 'vault'],
];

/** The sizes of `test:long` and `test:release`. With `FULL_SIZES=true`, the defaults apply. */
export const REDUCED_SIZES = {
  REAL_SCALE: '0.1',
  LAST_SEED: '60',
  DATE_SEEDS: '4',
  DIFFERENTIAL_ANSWERS: '2000',
  BULLMQ_SEEDS: '1',
};
