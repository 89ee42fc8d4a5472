/** Follows the README, and the guides that need no other server. */

import { waitFor } from '../support/wait-for.js';
import { TERMINAL, needs, program } from '../support/needs.js';
import { Reader, type Part } from '../docs/reader.js';

const PAGES_MS_MAX = 600_000;

/** In reading order: they use the README's cluster, and what earlier pages have stored. */
const AFTER_README = [
  'docs/applications/http-api.md',
  'docs/applications/http-workers.md',
  'docs/operations/configuration.md',
  'docs/operations/security.md',
  'docs/operations/cli.md',
  'docs/applications/queues.md',
  'docs/applications/publish.md',
  'docs/applications/embedding.md',
  'docs/operations/sharing.md',
];

/** The rest needs the production guide's cluster, so `rotate-and-move.test.ts` follows it. */
const PARTS: Readonly<Record<string, Part>> = {
  'docs/operations/security.md': { until: 'Rotate the encryption key' },
};

const test = needs(TERMINAL, program('curl'), program('openssl'));

test.serial('the first job outlasts a restart', async (t) => {
  t.timeout(PAGES_MS_MAX);
  const reader = new Reader(t);
  await reader.enterClone();
  t.deepEqual(await reader.follow('docs/applications/first-job.md'), []);
});

test.serial('a feature flag survives a typo, and is reverted', async (t) => {
  t.timeout(PAGES_MS_MAX);
  const reader = new Reader(t);
  await reader.enterClone();
  t.deepEqual(await reader.follow('docs/applications/feature-flags.md'), []);
  await waitFor('the program has the old value after the typo', () =>
    /is invalid.*\s+10 %/.test(reader.screen('third')),
  );
  const deploy = (args: string) => reader.run(`bash deploy.sh config/prod/ ${args} || echo "exit $?"`);
  t.regex(await deploy('missing.env echo restarted'), /^kv: .*missing\.env.*\nexit 1$/);
  t.regex(await deploy('api.env false'), /^nothing differs\n.*changed nothing.*\nexit 1$/);
  await reader.run('npx kv apply config/prod/ --from config/staging/ --prune --yes');
  t.is(await reader.run('npx kv get config/prod-only/DB_HOST --output plain'), 'prod-db');
});

test.serial('getting started takes a cluster through a kill, a snapshot, a join and a restore', async (t) => {
  t.timeout(PAGES_MS_MAX);
  const reader = new Reader(t);
  await reader.enterClone();
  reader.placeholders.set('PID', () => /node1: .* pid (\d+)/.exec(reader.screen('first'))![1]!);
  t.deepEqual(await reader.follow('docs/getting-started.md'), []);
});

test.serial('the README and the pages that use its cluster print what they show', async (t) => {
  t.timeout(PAGES_MS_MAX);
  const reader = new Reader(t);
  await reader.enterClone();
  reader.placeholders.set('PID', () => /"pid":(\d+)/.exec(reader.screen('first'))![1]!);
  const differences = [...(await reader.follow('README.md', { until: 'Run the nodes yourself' }))];
  await reader.interrupt('first');
  differences.push(...(await reader.follow('README.md', { from: 'Run the nodes yourself' })));
  for (const page of AFTER_README) differences.push(...(await reader.follow(page, PARTS[page])));
  t.deepEqual(differences, []);
});

test.serial('the guides for operators compact, restore, grow, repair and reset a cluster', async (t) => {
  t.timeout(PAGES_MS_MAX);
  const reader = new Reader(t);
  await reader.enterClone();
  const follow = async (page: string, part?: Part): Promise<void> =>
    void t.deepEqual(await reader.follow(`docs/operations/${page}.md`, part), []);
  const url = await reader.addresses.localize('http://localhost:8080');
  const read = async (route: string): Promise<string> => (await fetch(url + route)).text();

  await follow('snapshots', { until: 'Reclaim disk space' });
  await waitFor('the log is compacted', async () => /"firstLogIndex":(?![01]\b)/.test(await read('/status')));
  await follow('snapshots', { from: 'Reclaim disk space' });
  await follow('backups', { until: 'Back up automatically' });
  t.regex(await read('/get?key=colour'), /"blue"/);
  await follow('maintenance', { until: 'Move a node' });
  await reader.interrupt('first');
  await follow('troubleshooting');
  t.is((await fetch(`${url}/get?key=colour`)).status, 404);
});

test.serial('the guide to production leads to a cluster on which alarms and monitoring work', async (t) => {
  t.timeout(PAGES_MS_MAX);
  const reader = new Reader(t);
  const differences = await reader.follow('docs/operations/production.md');
  t.is(await reader.run('echo ~/*', 'node1'), '/home/quorumkv.tgz');
  t.deepEqual(
    [
      ...differences,
      ...(await reader.follow('docs/operations/alarms.md')),
      ...(await reader.follow('docs/operations/monitoring.md')),
    ],
    [],
  );
});
