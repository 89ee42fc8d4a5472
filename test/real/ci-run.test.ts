/** A copy of `.ci/run`, whose package managers are shell scripts, so that it installs nothing. */

import { cpSync, mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { run, temporaryFolder } from './programs.js';

const FROM_CONDA = [
  ...['actionlint', 'helm', 'valkey-server', 'kubectl', 'kubeadm', 'kube-apiserver'],
  ...['coredns', 'vault', 'traefik', 'weed', 'bun', 'deno'],
];
const ETCD = ['etcd', 'etcdctl', 'etcdutl'];

/** Resolves with the output. `npm` is the shell script that stands in for npm. */
function runCi(t: ExecutionContext, args: readonly string[], npm = 'echo "npm $*"'): Promise<string> {
  const folder = temporaryFolder(t);
  const write = (bin: string, names: readonly string[], script: string): void => {
    mkdirSync(path.join(folder, bin), { recursive: true });
    for (const name of names)
      writeFileSync(path.join(folder, bin, name), `#!/bin/sh\n${script}\n`, { mode: 0o755 });
  };
  cpSync(path.join(ROOT, '.ci/run'), path.join(folder, '.ci/run'));
  write('machine', ['apt-get', 'micromamba'], '');
  write('machine', ['npm'], npm);
  write('machine', [...FROM_CONDA, ...ETCD, 'openssl', 'node'], 'echo "${0##*/} of the machine"');
  write('node_modules/.cache/conda/bin', [...FROM_CONDA, 'openssl', 'node'], 'echo "${0##*/} of CI"');
  write('etcd', ETCD, 'echo "${0##*/} of CI"');
  const env = ['env', '-i', `PATH=${folder}/machine:/usr/bin:/bin`, `ETCD_DIR=${folder}/etcd`];
  return run(folder, [...env, 'bash', '.ci/run', ...args]);
}

test('.ci/run runs the short tests, the checks and the long tests, or the script that it is given', async (t) => {
  const listScripts = async (...args: string[]) => (await runCi(t, args)).match(/^npm (test|run).*/gm);
  t.deepEqual(await listScripts(), ['npm test', 'npm run check', 'npm run test:long']);
  t.deepEqual(await listScripts('test'), [
    'npm test',
    'npm run test:long -- --without-real',
    'npm run test:real -- slow',
  ]);
  t.deepEqual(await listScripts('test:release', '--minutes', '15'), ['npm run test:release -- --minutes 15']);
});

test('the pinned programs replace those of the machine, and their dependencies do not', async (t) => {
  const pinned = [...FROM_CONDA, ...ETCD];
  const npm = `case $2 in test:*) ${pinned.join('; ')}; openssl; node; esac`;
  for (const args of [[], ['test:long'], ['test:release']])
    t.deepEqual((await runCi(t, args, npm)).match(/^\S+ of .*/gm), [
      ...pinned.map((name) => `${name} of CI`),
      ...['openssl of the machine', 'node of the machine'],
    ]);
});

test('.ci/run prints its time by part, and fails if a part fails', async (t) => {
  t.regex(await runCi(t, []), /\d s {2}npm test\n.* npm run check\n.*\n.* npm run test:long\n.* in all$/);
  for (const script of ['check', 'test:long'])
    await t.throwsAsync(runCi(t, [], `[ "$2" != ${script} ]`), {
      message: new RegExp(`\\d s  npm run ${script}\n.* in all`),
    });
});
