/** The API server, controller manager and scheduler of Kubernetes, without kubelets. */

import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { LOOPBACK_HOST, freeAddresses } from '../../../scripts/launcher/loopback.js';
import type { Scope } from '../../support/shared-fixture.js';
import { Daemon, toFlags } from '../../real/daemon.js';
import { run } from '../../real/programs.js';
import type { Store, TlsFiles } from '../../real/store.js';
import { Api } from './api.js';

const CONTROLLER_FLAGS = {
  'secure-port': 0,
  // At the default of 20 requests a second, the tests would measure that limit.
  'kube-api-qps': 1000,
  'kube-api-burst': 1000,
  // A controller exits if it can't renew its lease in time, by default within 10 s.
  'leader-elect-lease-duration': '150s',
  'leader-elect-renew-deadline': '120s',
};

export class ControlPlane {
  readonly api: Api;
  readonly apiServer: Daemon;
  readonly controllerManager: Daemon;
  readonly scheduler: Daemon;
  readonly #tls: TlsFiles;
  readonly #url: URL;
  readonly #token = randomUUID();

  private constructor(t: Scope, tls: TlsFiles, address: string) {
    this.#tls = tls;
    this.#url = new URL(`https://${address}`);
    this.apiServer = new Daemon(t);
    this.controllerManager = new Daemon(t);
    this.scheduler = new Daemon(t);
    this.api = new Api(this.#url.origin, readFileSync(tls.ca), this.#token);
    t.teardown(() => this.api.close());
  }

  static async start(t: Scope, store: Store, tls: TlsFiles): Promise<ControlPlane> {
    const [address = ''] = await freeAddresses(1);
    const plane = new ControlPlane(t, tls, address);
    await plane.startApiServer(store);
    await plane.#startControllers();
    return plane;
  }

  /** Resolves when it is ready. */
  async startApiServer(store: Store, moreFlags: Readonly<Record<string, string>> = {}): Promise<void> {
    const tls = this.#tls;
    const tokens = path.join(this.apiServer.folder, 'tokens.csv');
    writeFileSync(tokens, `${this.#token},admin,admin,system:masters\n`);
    const flags = {
      // The flags of docs/operations/kubernetes.md.
      'etcd-servers': store.urls.join(','),
      'etcd-cafile': tls.ca,
      'etcd-certfile': tls.clientCert,
      'etcd-keyfile': tls.clientKey,

      // Everything shares one machine, and the default of 2 s would measure its load.
      'etcd-healthcheck-timeout': '1m',
      'etcd-readycheck-timeout': '1m',
      'bind-address': this.#url.hostname,
      'secure-port': this.#url.port,
      'advertise-address': LOOPBACK_HOST,
      // The reconciler refuses a loopback address.
      'endpoint-reconciler-type': 'none',
      'service-cluster-ip-range': '10.0.0.0/24',
      'tls-cert-file': tls.serverCert,
      'tls-private-key-file': tls.serverKey,
      'token-auth-file': tokens,
      'authorization-mode': 'RBAC',
      'service-account-issuer': this.#url.origin,
      'service-account-key-file': tls.serverCert,
      'service-account-signing-key-file': tls.serverKey,
      // Otherwise it waits a minute for the watches of the controllers.
      'shutdown-watch-termination-grace-period': '1s',
      ...moreFlags,
    };
    this.apiServer.start(['kube-apiserver', ...toFlags(flags)]);
    await this.apiServer.waitFor(
      'the API server is ready',
      async () => (await this.api.text('/readyz')) === 'ok',
    );
  }

  kubectl(...args: string[]): Promise<string> {
    const { folder } = this.controllerManager;
    return run(folder, ['kubectl', `--kubeconfig=${this.#kubeconfig}`, ...args], { HOME: folder });
  }

  helm(...args: string[]): Promise<string> {
    const { folder } = this.controllerManager;
    return run(folder, ['helm', `--kubeconfig=${this.#kubeconfig}`, ...args], { HOME: folder });
  }

  /** Of the API server. */
  get address(): string {
    return this.#url.host;
  }

  get #kubeconfig(): string {
    return path.join(this.controllerManager.folder, 'kubeconfig.json');
  }

  async #startControllers(): Promise<void> {
    const { folder } = this.controllerManager;
    const kubeconfig = this.#kubeconfig;
    const config = {
      apiVersion: 'v1',
      kind: 'Config',
      clusters: [
        { name: 'test', cluster: { server: this.#url.origin, 'certificate-authority': this.#tls.ca } },
      ],
      users: [{ name: 'test', user: { token: this.#token } }],
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      'current-context': 'test',
    };
    writeFileSync(kubeconfig, JSON.stringify(config));
    const flags = toFlags({ kubeconfig, ...CONTROLLER_FLAGS });
    this.scheduler.start(['kube-scheduler', ...flags]);
    this.controllerManager.start([
      'kube-controller-manager',
      ...flags,
      // No kubelet reports for the nodes, so this controller would evict their pods.
      '--controllers=*,-node-lifecycle-controller',
      `--flex-volume-plugin-dir=${folder}`,
    ]);
    await this.controllerManager.waitFor('pods have a service account', () =>
      this.api.get('/api/v1/namespaces/default/serviceaccounts/default').then(() => true),
    );
  }
}
