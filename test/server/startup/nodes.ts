/**
 * Nodes that run in the test's process, each with its own configuration, data directory and
 * sockets.
 */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { pino } from 'pino';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import type { Config } from '../../../configs/config.js';
import { loadConfig } from '../../../configs/load.js';
import type { RunningServer } from '../../../server/startup/stages/run.js';
import { startServer } from '../../../server/startup/start.js';
import type { Scope } from '../../support/shared-fixture.js';

const SETTLE_MS = 60_000;

export interface TestResponse {
  readonly status: number;
  readonly text: string;
}

export class TestNode {
  readonly id: string;
  /** For clients, control plane and consensus. */
  readonly address: string;
  readonly dataDir: string;
  readonly log: string[] = [];
  /** Further sections of its configuration. */
  settings: object = {};
  /** Further keys under `raft`. */
  raftSettings: object = {};
  /** The addresses at which it should rejoin, once it has found that it is in the wrong cluster. */
  rejoinAt: readonly string[] | undefined;
  onFatal = (error: unknown): void => {
    throw error;
  };
  #starting: Promise<RunningServer> | undefined;
  #stopping: Promise<void> | undefined;
  #abort = new AbortController();

  constructor(id: string, address: string, dataDir: string) {
    this.id = id;
    this.address = address;
    this.dataDir = dataDir;
  }

  #config(cluster: object): Config {
    const { address } = this;
    // These nodes share the test's event loop, which a busy machine can block for seconds.
    const stalls = { loopStallTimeout: '1m', diskStallTimeout: '1m' };
    const raft = {
      nodeID: this.id,
      bindAddr: address,
      dataDir: this.dataDir,
      ...stalls,
      ...this.raftSettings,
    };
    // Allocating a large cache makes V8 collect the whole heap, which the suite's tests share.
    const limits = { cacheBytes: '8MiB', ...(this.settings as { limits?: object }).limits };
    const file = `${this.dataDir}.json`;
    writeFileSync(
      file,
      JSON.stringify({ rpcAddr: address, httpAddr: address, raft, cluster, ...this.settings, limits }),
    );
    return loadConfig(file, {});
  }

  /** Starts the node without waiting; see `waitUntilReady`. */
  start(cluster: object = {}, rejoin: boolean | readonly string[] = false): void {
    this.#abort = new AbortController();
    this.#starting = startServer({
      ...{ config: this.#config(cluster), version: '1.0.0', rejoin },
      logger: pino({ base: {} }, { write: (line) => void this.log.push(line) }),
      signal: this.#abort.signal,
      ...{ fatal: (error) => this.onFatal(error), onOpened: () => undefined, onRemoved: () => undefined },
      onWrongCluster: (addresses) => (this.rejoinAt = addresses),
    });
    this.#starting.catch((error: unknown) => this.log.push(String(error)));
  }

  /** Resolves when the data directory is unlocked, even if another call has begun the stop. */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop().finally(() => (this.#stopping = undefined));
    return this.#stopping;
  }

  async #stop(): Promise<void> {
    this.#abort.abort();
    const running = await this.#starting?.catch(() => undefined);
    this.#starting = undefined;
    await running?.prepareStop();
    await running?.stop();
  }

  async restart(cluster: object = {}, rejoin: boolean | readonly string[] = false): Promise<void> {
    await this.stop();
    this.start(cluster, rejoin);
  }

  /** Applies `settings`, as SIGHUP does. */
  async reload(cluster: object = {}): Promise<void> {
    (await this.#starting)?.reload(this.#config(cluster));
  }

  /** Waits for a line of the log with this pattern, and returns it. */
  async waitForLog(pattern: string | RegExp): Promise<string> {
    const endMs = performance.now() + SETTLE_MS;
    for (;;) {
      const found = this.log.find((line) => line.search(pattern) >= 0);
      if (found !== undefined) return found;
      if (performance.now() > endMs)
        throw new Error(`${this.id} does not log ${pattern}:\n${this.log.slice(-20).join('')}`);
      await delay(20);
    }
  }

  async request(pathname: string, body?: object): Promise<TestResponse> {
    const init = body === undefined ? {} : { method: 'POST', body: JSON.stringify(body) };
    const response = await fetch(`http://${this.address}${pathname}`, init);
    return { status: response.status, text: await response.text() };
  }

  /** Waits until `pathname` returns a response that `wanted` accepts. */
  async waitForResponse(pathname: string, wanted: (answer: TestResponse) => boolean): Promise<TestResponse> {
    const endMs = performance.now() + SETTLE_MS;
    for (let last = 'no answer'; ;) {
      const answer = await this.request(pathname).catch((error: unknown) => ({
        status: 0,
        text: String(error),
      }));
      if (wanted(answer)) return answer;
      last = `${answer.status} ${answer.text}`;
      if (performance.now() > endMs)
        throw new Error(`${this.id}${pathname}: ${last}\n${this.log.slice(-20).join('')}`);
      await delay(50);
    }
  }

  async waitUntilReady(): Promise<void> {
    await this.waitForResponse('/readyz', ({ status }) => status === 200);
  }

  /** Waits until the cluster has this number of voters, and no membership change is pending. */
  async waitForVoters(count: number): Promise<void> {
    await this.waitForResponse(
      '/cluster/members',
      ({ text }) => text.split('"voter":true').length === count + 1 && text.includes('"waitingFor":null'),
    );
  }

  async clusterId(): Promise<string> {
    return (JSON.parse((await this.request('/status')).text) as { clusterId: string }).clusterId;
  }
}

/** Creates the nodes n1, n2, … without starting them; they are stopped after the test. */
export async function testNodes(t: Scope, count: number): Promise<readonly TestNode[]> {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-nodes-'));
  const addresses = await freeAddresses(count);
  const nodes = addresses.map((address, at) => {
    const id = `n${at + 1}`;
    return new TestNode(id, address, path.join(folder, id));
  });
  t.teardown(async () => {
    await Promise.all(nodes.map((node) => node.stop()));
    rmSync(folder, { recursive: true, force: true });
  });
  return nodes;
}

/** The `cluster` section that lists these nodes as the initial voters. */
export function peersOf(nodes: readonly TestNode[]): object {
  return {
    peers: nodes.map(({ id, address }) => ({ id, raft: address, rpc: address, http: address })),
  };
}
