/** The application's side of the thread that runs a node. */

import { createInterface } from 'node:readline';
import { MessageChannel, Worker, type MessagePort, type WorkerOptions } from 'node:worker_threads';
import type { Caller, ThreadData, ThreadReport, ThreadRequest } from './messages.js';
import { NodeError } from './node-error.js';
import type { NodeLogger, NodeOptions } from './options.js';
import { PortSocket } from './port-socket.js';
import { findWorkerFile } from './surroundings.js';
import { createTemporaryDirectory, removeTemporaryDirectory } from './temporary-directory.js';

/** Longer than a normal stop (`server/startup/stop.ts`). */
const STOP_SECONDS_MAX = 9;

export class NodeThread {
  /** The node is ready, or waits for other nodes. Never rejects, like the following ones. */
  readonly started: Promise<void>;
  readonly ready: Promise<void>;
  /** The thread is over and its directory is free, or it is stuck. Has the failure, if any. */
  readonly ended: Promise<NodeError | undefined>;
  /** Called as soon as the node can't go on. */
  onFailure: (error: NodeError) => void = () => undefined;
  readonly #worker: Worker;
  #failure: NodeError | undefined;
  #stopTimer: NodeJS.Timeout | undefined;
  #isOver = false;
  #giveUp: () => void = () => undefined;

  constructor(settings: ThreadData['settings'], options: NodeOptions<unknown>) {
    const { logger, rejoin = false, temporary = false } = options;
    const file = findWorkerFile();
    const dataDir = temporary ? createTemporaryDirectory() : undefined;
    const log = logger && forwardLog(logger);
    const workerData: ThreadData = { settings, rejoin, directory: process.cwd(), dataDir, log: log?.port };
    const workerOptions: WorkerOptions = {
      workerData,
      transferList: log === undefined ? [] : [log.port],
      // The loaders and agents of the application are not meant for the node.
      execArgv: [],
      env: { ...process.env, NODE_OPTIONS: '' },
    };
    // Bundlers follow `new Worker` into its file, and fail on the binaries of the storage engines.
    const worker = Reflect.construct(Worker, [file, workerOptions]);
    this.#worker = worker;
    const reported = (...types: readonly ThreadReport['type'][]): Promise<void> =>
      new Promise((resolve) =>
        worker.on('message', ({ type }: ThreadReport) => {
          if (types.includes(type)) resolve();
        }),
      );
    this.started = reported('waiting', 'ready');
    this.ready = reported('ready');
    worker.on('message', (report: ThreadReport) => {
      if (report.type === 'failed')
        this.#fail(new NodeError(report.code, report.message, { cause: report.stack }));
      // The application may have no logger, and its disk may be about to go.
      if (report.type === 'unarchived') process.emitWarning(report.message, { code: 'QUORUMKV_UNARCHIVED' });
    });
    worker.on('error', (cause) =>
      this.#fail(new NodeError('bug', `the node's thread failed: ${cause.message}`, { cause })),
    );
    this.ended = new Promise((resolve) => {
      this.#giveUp = () => resolve(this.#failure);
      worker.once('exit', (code) => {
        if (this.#stopTimer === undefined)
          this.#fail(new NodeError('bug', `the node's thread exited with code ${code}`));
        this.#isOver = true;
        clearInterval(this.#stopTimer);
        if (dataDir !== undefined) removeTemporaryDirectory(dataDir);
        resolve(Promise.resolve(log?.closed).then(() => this.#failure));
      });
    });
  }

  /** A new connection to the node's HTTP API. */
  connect(caller: Caller): PortSocket {
    const { port1, port2 } = new MessageChannel();
    if (this.#isOver) port2.close();
    else this.#worker.postMessage({ type: 'connect', port: port2, caller } satisfies ThreadRequest, [port2]);
    return new PortSocket(port1);
  }

  stop(): void {
    this.#worker.postMessage({ type: 'stop' } satisfies ThreadRequest);
    this.#awaitExit();
  }

  #fail(error: NodeError): void {
    if (this.#failure !== undefined) return;
    this.#failure = error;
    this.#awaitExit();
    this.onFailure(error);
  }

  /**
   * A thread can't end while its disk does not respond. Counts ticks, not time, since this thread
   * may have been blocked while the other one ended.
   */
  #awaitExit(): void {
    if (this.#isOver) return;
    let seconds = 0;
    this.#stopTimer ??= setInterval(() => {
      seconds += 1;
      if (seconds < STOP_SECONDS_MAX) return;
      clearInterval(this.#stopTimer);
      this.#fail(
        new NodeError(
          'disk',
          "the node can't stop because its disk is not responding; acknowledged writes are safe",
        ),
      );
      void this.#worker.terminate();
      this.#giveUp();
    }, 1000);
  }
}

/** By the tens of pino's levels, from `trace` (10) to `fatal` (60). */
const METHODS = ['debug', 'debug', 'debug', 'info', 'warn', 'error', 'error'] as const;

function forwardLog(logger: NodeLogger): { readonly port: MessagePort; readonly closed: Promise<void> } {
  const { port1, port2 } = new MessageChannel();
  const lines = createInterface({ input: new PortSocket(port1), crlfDelay: Infinity });
  lines.on('line', (line) => {
    try {
      // The logger adds a time of its own.
      const {
        level,
        msg = '',
        time: _time,
        ...fields
      } = JSON.parse(line) as { level: number; msg?: string; time: number };
      logger[METHODS[level / 10] ?? 'error'](fields, msg);
    } catch {
      // A logger that fails has no other place to say so, and must not end the application.
    }
  });
  return { port: port2, closed: new Promise((resolve) => lines.once('close', resolve)) };
}
