/**
 * In place of the kubelet, the scheduler and the cluster's DNS. The pods are those that the real
 * controller of StatefulSets creates and deletes, and it goes by the readiness that this reports.
 */

import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { Scope } from '../../support/shared-fixture.js';
import { STEP_MS_MAX } from '../../real/daemon.js';
import { ApiError } from '../kubernetes/api.js';
import type { Network } from '../../real/helm/network.js';
import { Pod, type Machine, type PodObject } from './pod.js';
import { Sandbox } from './sandbox.js';

const NODE = 'machine';
const SYNC_MS = 500;

const routeOf = ({ metadata }: PodObject): string =>
  `/api/v1/namespaces/${metadata.namespace}/pods/${metadata.name}`;

export class Kubelet {
  /** Every pod that was started, also those that have ended. */
  readonly history: Pod[] = [];
  /** For the programs of clients, which find the pods by the same names. */
  readonly client: Sandbox;
  readonly #pods = new Set<Pod>();
  readonly #machine: Machine;
  readonly #network: Network;
  readonly #stopping = new Map<Pod, Promise<void>>();
  #failure: unknown;

  private constructor(machine: Machine, network: Network) {
    this.#machine = machine;
    this.#network = network;
    const root = path.join(machine.folder, 'client');
    mkdirSync(root);
    this.client = new Sandbox(root, network.add(), '1000:1000');
  }

  static async start(t: Scope, machine: Machine, network: Network): Promise<Kubelet> {
    await machine.api.create('/api/v1/nodes', { metadata: { name: NODE } });
    const kubelet = new Kubelet(machine, network);
    const end = new AbortController();
    const running = kubelet.#run(end.signal);
    t.teardown(async () => {
      end.abort();
      await running;
      await Promise.all(kubelet.history.map((pod) => pod.kill()));
      await Promise.all(kubelet.#stopping.values());
    });
    return kubelet;
  }

  /** The pods that exist, by name. */
  get pods(): Pod[] {
    return [...this.#pods].sort((a, b) => a.name.localeCompare(b.name));
  }

  /** Brings changed ConfigMaps and Secrets into the pods, which a kubelet does within a minute. */
  async updateFiles(): Promise<void> {
    for (const pod of this.#pods) await pod.updateFiles();
  }

  /** Rejects with the logs of the pods, and at once if one of them has failed. */
  async waitFor(description: string, probe: () => boolean | Promise<boolean>): Promise<void> {
    // Less than the time after which ava ends a silent test, without these logs.
    const endMs = performance.now() + STEP_MS_MAX / 2;
    while (!(await probe())) {
      const failure = this.#failure ?? this.pods.find((pod) => pod.failure !== undefined)?.failure;
      if (failure !== undefined || performance.now() > endMs) {
        const logs = this.pods.flatMap(({ log }) => log.slice(-6));
        throw new Error(`waited in vain until ${description}\n${logs.join('\n')}`, { cause: failure });
      }
      await delay(SYNC_MS);
    }
  }

  async #run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted && this.#failure === undefined) {
      await this.#sync().catch((error: unknown) => (this.#failure = error));
      await delay(SYNC_MS);
    }
  }

  async #sync(): Promise<void> {
    const { items } = JSON.parse(await this.#machine.api.text('/api/v1/pods')) as { items: PodObject[] };
    for (const object of items) {
      const pod = this.history.find((known) => known.object.metadata.uid === object.metadata.uid);
      if (object.metadata.deletionTimestamp !== undefined) this.#terminate(pod);
      else if (pod === undefined) await this.#create(object);
    }
    await Promise.all(this.pods.filter((pod) => !this.#stopping.has(pod)).map((pod) => this.#report(pod)));
    this.#publishNames();
  }

  async #create(object: PodObject): Promise<void> {
    const binding = { metadata: { name: object.metadata.name }, target: { kind: 'Node', name: NODE } };
    await this.#machine.api.create(`${routeOf(object)}/binding`, binding);
    const pod = new Pod(object, this.#network.add(), this.#machine);
    this.#pods.add(pod);
    this.history.push(pod);
    this.#publishNames();
    await pod.start();
  }

  #terminate(pod: Pod | undefined): void {
    if (pod === undefined || this.#stopping.has(pod)) return;
    pod.isReady = false;
    this.#publishNames();
    const stop = async (): Promise<void> => {
      await pod.stop();
      this.#pods.delete(pod);
      this.#network.remove(pod.sandbox.host);
      const json = { gracePeriodSeconds: 0, preconditions: { uid: pod.object.metadata.uid } };
      await this.#machine.api.text(routeOf(pod.object), { method: 'DELETE', json });
    };
    const stopped = stop().catch((error: unknown) => {
      if (!(error instanceof ApiError && error.status === 404)) this.#failure = error;
    });
    this.#stopping.set(pod, stopped);
  }

  async #report(pod: Pod): Promise<void> {
    const isReady = await pod.probe();
    if (isReady === pod.isReady) return;
    const lastTransitionTime = new Date().toISOString();
    const conditions = [{ type: 'Ready', status: isReady ? 'True' : 'False', lastTransitionTime }];
    await this.#machine.api.patch(`${routeOf(pod.object)}/status`, {
      status: { phase: 'Running', conditions },
    });
    pod.isReady = isReady;
  }

  /** Every pod has its own name, and the name of the Service leads to those that are ready. */
  #publishNames(): void {
    const lines = this.pods.map(({ object: { metadata, spec }, sandbox, isReady }) => {
      const names = [`${metadata.name}.${spec.subdomain}`, ...(isReady ? [metadata.labels['app']] : [])];
      return `${sandbox.host.address} ${names.map((name) => `${name}.${metadata.namespace}.svc`).join(' ')}\n`;
    });
    for (const sandbox of [this.client, ...this.pods.map((pod) => pod.sandbox)])
      sandbox.write('/etc/hosts', lines.join(''));
  }
}
