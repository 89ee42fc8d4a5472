/**
 * A test's folder says which command runs it. These lists only group and order the runs. A name is
 * a path below `test/`: a file without `.test.ts`, or a folder with all its files.
 */

const within = (folder, names) => names.map((name) => `${folder}/${name}`);

/**
 * The suites of `npm test`. Folders that load the same code share a process, so that V8 compiles
 * that code once. A file belongs to the first suite that names it.
 */
export const SUITES = {
  nodes: [
    ...within('server', ['http', 'etcd', 'rpc', 'overload', 'startup', 'backups', 'engine', 'restart']),
    ...['server/embedded', 'server/access/metrics-token', 'apps/gateway', 'apps/manager', 'robustness/fuzz'],
    ...['apps/cli/edits', 'apps/cli/slow', 'client/mirror-rights', 'backup/restore'],
  ],
  programs: [
    ...['apps/cli', 'apps/console', 'scripts', 'docs', 'configs', 'system', 'style'],
    ...['persistence', 'snapshot', 'backup'],
  ],
  core: ['server', 'raft', 'membership', 'state-machine', 'store', 'client', 'apps/testing', 'robustness'],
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

/**
 * The runs that take minutes, the longest first. They start before the others, so that none of them
 * is left to run alone at the end.
 */
export const LONGEST = [
  ...within('real', ['mistakes/files', 'packages', 'slow/programs', 'manual', 'slow/integration']),
  ...within('real', ['upgrade', 'slow/backups', 'slow/simulation', 'slow/cli', 'slow/startup']),
  ...within('release', ['slow/programs', 'slow/integration', 'slow/backups', 'mistakes/addresses']),
  ...within('release', ['etcdctl', 'helm', 'kept-changes/story']),
  ...['real/jobs/transfers', 'real/upgrade-data', ...Object.keys(SUITES)],
];

/**
 * These take turns in an extra process, since they disturb the real nodes of other runs little:
 * they mostly wait for leases and timers, or simulate their nodes in one thread.
 */
export const BACKGROUND = [
  ...['core', 'core-whole', ...within('real', ['slow/simulation', 'slow/backups', 'jobs/transfers'])],
  ...within('release', ['slow/backups', 'jobs/handlers', 'jobs/orders', 'clocks', 'sweeps/total-losses']),
  ...within('release', ['etcdctl', 'patroni', 'vault', 'recovery/examples', 'recovery/fleet']),
];

/** The sizes of `test:long` and `test:release`. With `FULL_SIZES=true`, the defaults apply. */
export const REDUCED_SIZES = {
  REAL_SCALE: '0.1',
  LAST_SEED: '60',
  DATE_SEEDS: '4',
  DIFFERENTIAL_ANSWERS: '2000',
  BULLMQ_SEEDS: '1',
};
