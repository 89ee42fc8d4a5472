/** Runs the container of a pod as its specification says, as far as the chart uses that. */

import { chownSync, mkdirSync, mkdtempSync, chmodSync } from 'node:fs';
import path from 'node:path';
import { got } from 'got';
import type { Subprocess } from '../../../scripts/launcher/subprocess.js';
import type { Api } from '../kubernetes/api.js';
import type { Command, Environment } from '../../real/programs.js';
import type { Host } from '../../real/helm/network.js';
import { IMAGE_ENV } from '../../real/image.js';
import { Sandbox } from './sandbox.js';

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: {
    readonly fieldRef?: { readonly fieldPath: 'metadata.name' | 'metadata.namespace' };
    readonly secretKeyRef?: { readonly name: string; readonly key: string };
  };
}

interface Volume {
  readonly name: string;
  readonly configMap?: { readonly name: string };
  readonly secret?: { readonly secretName: string; readonly items: { key: string; path: string }[] };
  readonly persistentVolumeClaim?: { readonly claimName: string };
  readonly emptyDir?: object;
  /** Kubernetes adds it, for the service account. */
  readonly projected?: object;
}

interface Probe {
  readonly periodSeconds: number;
  readonly httpGet: { readonly path: string; readonly port: string; readonly scheme: string };
}

interface Container {
  readonly image: string;
  readonly command: Command;
  readonly env: readonly Variable[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
  readonly startupProbe: Probe;
  readonly readinessProbe: Probe;
  readonly lifecycle: { readonly preStop: { readonly exec: { readonly command: Command } } };
}

export interface PodObject {
  readonly metadata: {
    readonly name: string;
    readonly namespace: string;
    readonly uid: string;
    readonly labels: Readonly<Record<string, string>>;
    readonly deletionTimestamp?: string;
  };
  readonly spec: {
    readonly nodeName?: string;
    readonly subdomain: string;
    readonly serviceAccountName: string;
    readonly terminationGracePeriodSeconds: number;
    readonly securityContext: { runAsUser: number; runAsGroup: number; fsGroup: number };
    readonly containers: readonly [Container];
    readonly volumes: readonly Volume[];
  };
}

/** What a pod needs of the machine that it runs on. */
export interface Machine {
  readonly api: Api;
  /** For the roots of the pods, and for the volumes. */
  readonly folder: string;
  /** The checkouts that stand for images. Any other image is this repository. */
  readonly images: Map<string, string>;
  /** Where pods reach the API server, and the certificate of its CA. */
  readonly apiServer: { readonly host: string; readonly port: number; readonly ca: string };
}

export class Pod {
  readonly object: PodObject;
  readonly sandbox: Sandbox;
  readonly log: string[] = [];
  /** Whether it has passed its startup probe. */
  hasStarted = false;
  isReady = false;
  /** Set once it is told to stop, or has crashed on purpose. */
  isEnding = false;
  readonly #machine: Machine;
  readonly #container: Container;
  /** The path of its namespace in the API. */
  readonly #namespace: string;
  #env: Environment = {};
  #process: Subprocess | undefined;
  #nextProbeMs = 0;

  constructor(object: PodObject, host: Host, machine: Machine) {
    const { runAsUser, runAsGroup } = object.spec.securityContext;
    const root = mkdtempSync(path.join(machine.folder, 'root-'));
    chmodSync(root, 0o755);
    this.object = object;
    [this.#container] = object.spec.containers;
    this.sandbox = new Sandbox(
      root,
      host,
      `${runAsUser}:${runAsGroup}`,
      machine.images.get(this.#container.image),
    );
    this.#machine = machine;
    this.#namespace = `/api/v1/namespaces/${object.metadata.namespace}`;
  }

  get name(): string {
    return this.object.metadata.name;
  }

  /** Its exit and its last words, if it has ended by itself. */
  get failure(): string | undefined {
    if (this.#process?.isRunning !== false || this.isEnding) return undefined;
    return `${this.name} has ended with ${this.#process.state}:\n${this.#process.lastLines()}`;
  }

  async start(): Promise<void> {
    await this.#mountVolumes();
    await this.updateFiles();
    this.#env = await this.#readEnvironment();
    this.#process = this.sandbox.start(this.#container.command, this.#env, (line) => this.log.push(line));
  }

  /** Writes the current content of its ConfigMaps and Secrets. */
  async updateFiles(): Promise<void> {
    for (const { configMap, secret, mountPath } of this.#mountedVolumes()) {
      const write = (name: string, content: string) => this.sandbox.write(`${mountPath}/${name}`, content);
      if (configMap !== undefined) {
        const { data = {} } = await this.#machine.api.get(`${this.#namespace}/configmaps/${configMap.name}`);
        for (const [name, content] of Object.entries(data)) write(name, content);
      } else if (secret !== undefined) {
        const data = await readSecret(this.#machine.api, this.object.metadata.namespace, secret.secretName);
        for (const { key, path: name } of secret.items) write(name, data[key]!);
      }
    }
  }

  /** Whether it passes its startup and readiness probes. The period holds only once it does. */
  async probe(): Promise<boolean> {
    const { startupProbe, readinessProbe } = this.#container;
    if (this.isReady && performance.now() < this.#nextProbeMs) return true;
    this.#nextProbeMs = performance.now() + 1000 * readinessProbe.periodSeconds;
    this.hasStarted ||= await this.#passes(startupProbe);
    return this.hasStarted && this.#passes(readinessProbe);
  }

  /** As `kubectl exec`. Resolves with the output, and rejects with it if the command fails. */
  async exec(...command: Command): Promise<string> {
    const lines: string[] = [];
    const { code } = await this.sandbox.start(command, this.#env, (line) => lines.push(line)).ended;
    if (code !== 0) throw new Error(`${command.join(' ')} in ${this.name}: ${lines.join('\n')}`);
    return lines.join('\n');
  }

  /** Rejects unless the container ends with 0 within its grace period. */
  async stop(): Promise<void> {
    const running = this.#process;
    this.isEnding = true;
    if (running?.isRunning !== true) return;
    await this.exec(...this.#container.lifecycle.preStop.exec.command);
    const { code } = await running.stop(1000 * this.object.spec.terminationGracePeriodSeconds);
    if (code !== 0)
      throw new Error(`${this.name} has stopped with ${running.state}:\n${running.lastLines()}`);
  }

  /** As if its machine had failed: it is not started again. */
  async kill(): Promise<void> {
    this.isEnding = true;
    await this.#process?.kill();
  }

  #mountedVolumes(): (Volume & { readonly mountPath: string })[] {
    const { volumes } = this.object.spec;
    return this.#container.volumeMounts.map(({ name, mountPath }) => ({
      ...volumes.find((volume) => volume.name === name)!,
      mountPath,
    }));
  }

  async #mountVolumes(): Promise<void> {
    const { api, folder, apiServer } = this.#machine;
    const { metadata, spec } = this.object;
    for (const { persistentVolumeClaim: claim, emptyDir, projected, mountPath } of this.#mountedVolumes()) {
      if (claim !== undefined) {
        const volume = await findVolume(this.#machine, metadata.namespace, claim.claimName);
        mkdirSync(volume, { recursive: true });
        chownSync(volume, 0, spec.securityContext.fsGroup);
        chmodSync(volume, 0o2770);
        this.sandbox.mount(volume, mountPath);
      } else if (emptyDir !== undefined) {
        const volume = mkdtempSync(path.join(folder, 'empty-'));
        chmodSync(volume, 0o777);
        this.sandbox.mount(volume, mountPath);
      } else if (projected !== undefined) {
        // As the kubelet's, the token is valid only as long as the pod exists.
        const boundObjectRef = { apiVersion: 'v1', kind: 'Pod', name: metadata.name, uid: metadata.uid };
        const route = `${this.#namespace}/serviceaccounts/${spec.serviceAccountName}/token`;
        const answer = await api.text(route, { method: 'POST', json: { spec: { boundObjectRef } } });
        const { token } = (JSON.parse(answer) as { status: { token: string } }).status;
        const files = { token, namespace: metadata.namespace, 'ca.crt': apiServer.ca };
        for (const [name, content] of Object.entries(files))
          this.sandbox.write(`${mountPath}/${name}`, content);
      }
    }
  }

  async #readEnvironment(): Promise<Environment> {
    const { api, apiServer } = this.#machine;
    const { name: podName, namespace } = this.object.metadata;
    const fields = { 'metadata.name': podName, 'metadata.namespace': namespace };
    const env: Record<string, string> = {
      ...IMAGE_ENV,
      KUBERNETES_SERVICE_HOST: apiServer.host,
      KUBERNETES_SERVICE_PORT: String(apiServer.port),
    };
    for (const { name, value = '', valueFrom: { fieldRef, secretKeyRef: ref } = {} } of this.#container.env) {
      if (fieldRef !== undefined) env[name] = fields[fieldRef.fieldPath];
      else if (ref !== undefined) env[name] = (await readSecret(api, namespace, ref.name))[ref.key]!;
      else
        env[name] = value.replace(/\$\((\w+)\)/g, (reference, earlier: string) => env[earlier] ?? reference);
    }
    return env;
  }

  async #passes({ httpGet: { scheme, port, path: route } }: Probe): Promise<boolean> {
    const { containerPort } = this.#container.ports.find(({ name }) => name === port)!;
    const url = `${scheme.toLowerCase()}://${this.sandbox.host.address}:${containerPort}${route}`;
    // The kubelet does not check the certificate either.
    const options = { https: { rejectUnauthorized: false }, retry: { limit: 0 }, timeout: { request: 3000 } };
    return got(url, options).then(
      () => true,
      () => false,
    );
  }
}

/** The folder of a claim. Claims that name the same volume share it, as they may one of NFS. */
export async function findVolume(
  { api, folder }: Machine,
  namespace: string,
  claim: string,
): Promise<string> {
  const text = await api.text(`/api/v1/namespaces/${namespace}/persistentvolumeclaims/${claim}`);
  const { metadata, spec } = JSON.parse(text) as { metadata: { uid: string }; spec: { volumeName?: string } };
  return path.join(folder, `volume-${spec.volumeName ?? metadata.uid}`);
}

export async function readSecret(api: Api, namespace: string, name: string): Promise<Record<string, string>> {
  const { data = {} } = await api.get(`/api/v1/namespaces/${namespace}/secrets/${name}`);
  return Object.fromEntries(
    Object.entries(data).map(([key, value]) => [key, Buffer.from(value, 'base64').toString()]),
  );
}
