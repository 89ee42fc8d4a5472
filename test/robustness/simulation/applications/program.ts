/** Runs the source of an example as a simulated process, with simulated timers and sockets. */

import { EventEmitter, once } from 'node:events';
import * as zod from 'zod';
import { createNamespace } from '../../../../apps/testing/client.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Random } from '../../../../apps/testing/random.js';
import * as sdk from '../../../../client/index.js';
import type { Namespace } from '../../../../client/namespace.js';
import { sleep } from '../../../../client/transport/signals.js';
import { makePausable } from '../swarm/pause.js';

interface Response {
  writeHead(status: number): Response;
  end(text: string): void;
}

type Handler = (request: { readonly url: string }, response: Response) => void;

/** What the programs of one run share. */
export interface Machine {
  readonly cluster: SimulatedCluster;
  readonly random: Random;
  /** The HTTP servers, by their port. */
  readonly servers: Map<number, { readonly program: Program; readonly handler: Handler }>;
}

/** Any async function has this constructor, which allows a top-level `await` in the source. */
const AsyncFunction = sleep.constructor as new (
  ...texts: string[]
) => (...values: unknown[]) => Promise<void>;

export class Program {
  readonly name: string;
  readonly lines: { readonly atMs: number; readonly text: string }[] = [];
  port = 0;
  isAlive = true;
  /** Called after the next line that the program prints. */
  onNextLine: (() => void) | undefined;
  readonly freeze: (ms: number) => void;
  readonly #machine: Machine;
  readonly #namespace: Namespace<string>;

  /** @param args its arguments on the command line */
  constructor(machine: Machine, name: string, source: string, args: readonly string[] = []) {
    const { cluster, random } = machine;
    this.name = name;
    this.#machine = machine;
    this.#namespace = createNamespace<string>(name, cluster, random.fork(), {});
    const { context } = this.#namespace;
    const { hold, pause } = makePausable(context, cluster.world);
    this.freeze = pause;
    const stream = context.transport.stream.bind(context.transport);
    context.transport.stream = async (request) => {
      const opened = await hold(stream(request));
      return opened.kind === 'streaming' ? { ...opened, chunks: holdEach(opened.chunks, hold) } : opened;
    };
    this.#run(source, args).catch((error: unknown) => {
      if (this.isAlive) cluster.fail(new Error(`${name} has crashed: ${String(error)}`, { cause: error }));
    });
  }

  /** Ends the process without a word to the cluster. */
  kill(): void {
    this.isAlive = false;
    this.#namespace.context.transport.destroy();
    void this.#namespace.close({ cause: new Error('the process was killed') });
  }

  /** Whether it has printed such a line since that time. */
  hasPrinted(pattern: RegExp, sinceMs: number): boolean {
    return this.lines.some(({ atMs, text }) => atMs >= sinceMs && pattern.test(text));
  }

  #run(source: string, args: readonly string[]): Promise<void> {
    const namespace = this.#namespace;
    const client = {
      ...sdk,
      KVClient: function () {
        return new sdk.KVClient(namespace);
      },
    };
    const modules = {
      quorumkv: client,
      'quorumkv-client': client,
      zod,
      'node:events': { once },
      'node:http': { createServer: (handler: Handler) => this.#createServer(handler) },
      'node:timers/promises': { setTimeout: this.#sleep },
    };
    const globals = {
      modules,
      process: { env: {}, argv: ['node', this.name, ...args], once: () => undefined },
      console: { log: this.#print, warn: this.#print },
      fetch: (url: string) => fetchSimulated(this.#machine, Number(new URL(url).port)),
    };
    const body = source.replaceAll(
      /^import (\{.*\}) from ('.*');$/gm,
      (_line, names: string, from: string) => `const ${names.replaceAll(' as ', ': ')} = modules[${from}];`,
    );
    return new AsyncFunction(...Object.keys(globals), body)(...Object.values(globals));
  }

  readonly #print = (text: unknown): void => {
    if (!this.isAlive) return;
    this.lines.push({ atMs: this.#machine.cluster.world.nowMs, text: String(text) });
    const task = this.onNextLine;
    this.onNextLine = undefined;
    task?.();
  };

  readonly #sleep = async (ms: number, _value: unknown, { signal = new AbortController().signal } = {}) => {
    await sleep(this.#namespace.clock, ms, signal, true);
    signal.throwIfAborted();
    if (!this.isAlive) throw new Error('the process was killed');
  };

  #createServer(handler: Handler) {
    const { servers } = this.#machine;
    this.port = 4000 + servers.size;
    servers.set(this.port, { program: this, handler });
    const server = Object.assign(new EventEmitter(), {
      address: () => ({ port: this.port }),
      listen(_port: number, _host: string, onListening?: () => void): EventEmitter {
        queueMicrotask(() => (onListening?.(), server.emit('listening')));
        return server;
      },
    });
    return server;
  }
}

async function* holdEach<T>(items: AsyncIterable<T>, hold: (item: Promise<T>) => Promise<T>) {
  for await (const item of items) yield await hold(Promise.resolve(item));
}

/** Requests between the programs take no time. */
export function fetchSimulated({ servers }: Machine, port: number) {
  return new Promise<{ status: number; text: () => string }>((resolve, reject) => {
    const server = servers.get(port);
    let status = 200;
    const response: Response = {
      writeHead: (given) => ((status = given), response),
      end: (text) => resolve({ status, text: () => text }),
    };
    if (server?.program.isAlive === true) server.handler({ url: '/' }, response);
    else reject(new Error('the connection was refused'));
  });
}
