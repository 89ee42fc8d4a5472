/** A Kubernetes that runs pods: a real control plane, and the test's own kubelet and network. */

import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { connect, createServer, type AddressInfo } from 'node:net';
import path from 'node:path';
import { pipeline } from 'node:stream';
import { parseAddress } from '../../../configs/address.js';
import { LOOPBACK_HOST } from '../../../scripts/launcher/loopback.js';
import type { Scope } from '../../support/shared-fixture.js';
import { etcd } from '../../real/etcd-products.js';
import { ControlPlane } from '../kubernetes/control-plane.js';
import { temporaryFolder } from '../../real/programs.js';
import { createTlsFiles, startStore } from '../../real/store.js';
import { Kubelet } from './kubelet.js';
import { Network } from '../../real/helm/network.js';
import { CHART } from '../../real/helm/values.js';

export async function startKubernetes(t: Scope) {
  const folder = temporaryFolder(t);
  const network = new Network(t);
  const tls = await createTlsFiles(t, [LOOPBACK_HOST, network.gateway]);
  const plane = await ControlPlane.start(t, await startStore(t, etcd, tls), tls);
  const { api } = plane;
  // The kubelet of the test takes all pods itself.
  await plane.scheduler.kill();

  // The Service `kubernetes`, by which pods reach the API server.
  const { port } = parseAddress(plane.address);
  const service = createServer((socket) =>
    pipeline(socket, connect(port, LOOPBACK_HOST), socket, () => undefined),
  );
  await once(service.listen(0, network.gateway), 'listening');
  t.teardown(() => service.close());
  const ca = readFileSync(tls.ca, 'utf8');
  const apiServer = { host: network.gateway, port: (service.address() as AddressInfo).port, ca };
  const machine = { api, folder, apiServer, images: new Map<string, string>() };

  return {
    machine,
    plane,
    api,
    kubelet: await Kubelet.start(t, machine, network),
    /** Its pods must meet the profile `restricted`, or the API server refuses them. */
    createNamespace: async (name: string): Promise<void> => {
      const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' };
      await api.create('/api/v1/namespaces', { metadata: { name, labels } });
    },
    /** Installs or upgrades the release `quorumkv`, and resolves with its notes. */
    deploy: async (
      namespace: string,
      values: object,
      flags: readonly string[] = [],
      chart = CHART,
    ): Promise<string> => {
      const file = path.join(folder, 'values.json');
      writeFileSync(file, JSON.stringify(values));
      return plane.helm('upgrade', '--install', 'quorumkv', chart, '-n', namespace, '-f', file, ...flags);
    },
  };
}
