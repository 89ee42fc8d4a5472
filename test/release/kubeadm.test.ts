/** The preflight check of `kubeadm init` for an external etcd. */

import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Product } from '../../scripts/launcher/cluster.js';
import { STEP_MS_MAX } from '../real/daemon.js';
import { etcd, quorumkvAsEtcd } from '../real/etcd-products.js';
import { run, temporaryFolder } from '../real/programs.js';
import { createTlsFiles, startStore } from '../real/store.js';

/** What kubeadm prints about etcd. Its other checks are about the machine, and may fail. */
async function runPreflight(t: ExecutionContext, product: Product): Promise<readonly string[]> {
  const tls = await createTlsFiles(t);
  const { urls } = await startStore(t, product, tls);
  const folder = temporaryFolder(t);
  const apiVersion = 'kubeadm.k8s.io/v1beta4';
  // With a version, an address and a name, and in a dry run, kubeadm looks nothing up.
  const documents = [
    {
      ...{ apiVersion, kind: 'InitConfiguration', localAPIEndpoint: { advertiseAddress: '192.0.2.1' } },
      nodeRegistration: { name: 'localhost', criSocket: `unix://${folder}/none.sock` },
    },
    {
      ...{ apiVersion, kind: 'ClusterConfiguration', kubernetesVersion: 'v1.34.3' },
      etcd: {
        external: { endpoints: urls, caFile: tls.ca, certFile: tls.clientCert, keyFile: tls.clientKey },
      },
    },
  ];
  const config = path.join(folder, 'kubeadm.yaml');
  writeFileSync(config, documents.map((document) => JSON.stringify(document)).join('\n---\n'));
  const { stdout, stderr } = spawnSync(
    await run(folder, ['sh', '-c', 'command -v kubeadm']),
    [
      'init',
      'phase',
      'preflight',
      '--config',
      config,
      '--dry-run',
      '--ignore-preflight-errors=IsPrivilegedUser',
      '--v=1',
    ],
    // It finds no programs, such as modprobe, that would change the machine.
    { env: { PATH: folder, KUBEADM_INIT_DRYRUN_DIR: folder }, encoding: 'utf8', timeout: STEP_MS_MAX },
  );
  const lines = (stdout + stderr).split('\n');
  t.true(
    lines.some((line) => line.includes('validating the external etcd version')),
    stdout + stderr,
  );
  return lines.filter((line) => /\[(ERROR|WARNING) ExternalEtcd/.test(line));
}

test.serial('kubeadm accepts quorumkv as an external etcd', async (t) => {
  t.deepEqual(await runPreflight(t, quorumkvAsEtcd), []);
});

test.serial('the same check of kubeadm refuses etcd 3.5.16', async (t) => {
  t.regex((await runPreflight(t, etcd)).join('\n'), /only supports external etcd version >= 3\.5\.\d+/);
});
