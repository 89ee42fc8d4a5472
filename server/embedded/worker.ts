/** The thread of an embedded node. In a thread, `process.exit` ends that thread alone. */

import { Writable, type Duplex } from 'node:stream';
import { parentPort, workerData } from 'node:worker_threads';
import { loadEmbeddedConfig } from '../../configs/load.js';
import { claimForThread } from '../../persistence/directory/claim.js';
import { resolveLinks } from '../../persistence/files.js';
import { LogOutput } from '../log-output.js';
import { classifyFailure, describeFailure, NodeRunner } from '../node-runner.js';
import { checkSavedData } from '../startup/lost-files/saved-data-note.js';
import type { Stopped } from '../assembly/stop-node.js';
import { LocalClients } from '../startup/local-clients.js';
import type { ThreadData, ThreadReport, ThreadRequest } from './messages.js';
import type { NodeErrorCode } from './node-error.js';
import { checkDataDirectory, checkRuntime } from './other-runtimes.js';
import { PortSocket } from './port-socket.js';

const { settings, directory, dataDir, rejoin, log } = workerData as ThreadData;

/** How long to wait for an application that is slow to read the last log lines. */
const FLUSH_MS_MAX = 500;

const output = new LogOutput(
  log === undefined ? new Writable({ write: (_line, _encoding, done) => done() }) : new PortSocket(log),
);

function report(message: ThreadReport): void {
  parentPort?.postMessage(message);
}

function reportFailure(code: NodeErrorCode, error: unknown): void {
  const stack = error instanceof Error ? error.stack : undefined;
  report({ type: 'failed', code, message: describeFailure(error).join('\n'), stack });
}

let runner: NodeRunner | undefined;
/** Undefined until the node listens; the client then tries again, as with a closed port. */
let accept: ((connection: Duplex, isTrusted: boolean) => void) | undefined;

/** Ends at once: after a failed write or a broken invariant, nothing may be acknowledged. */
function fatal(error: unknown): never {
  runner?.logger.fatal({ err: error }, 'the node is stopping');
  reportFailure(classifyFailure(error), error);
  process.exit(1);
}

async function onStopped(removal: Error | undefined, { unarchived }: Stopped = {}): Promise<void> {
  if (removal !== undefined) reportFailure('removed', removal);
  else if (unarchived !== undefined) report({ type: 'unarchived', message: unarchived });
  await output.flush(FLUSH_MS_MAX);
  process.exit(0);
}

process.on('uncaughtException', fatal);
process.on('unhandledRejection', fatal);

/** Called by `bin/node-thread.js`. */
export async function main(): Promise<void> {
  try {
    const given = loadEmbeddedConfig(settings, process.env, directory);
    const config = {
      ...given,
      raft: { ...given.raft, dataDir: await resolveLinks(dataDir ?? given.raft.dataDir) },
    };
    await checkRuntime(config);
    checkDataDirectory(config.raft.dataDir);
    // The claim creates the directory, and `mv` would then put the saved one inside it.
    await checkSavedData(config, rejoin);
    await claimForThread(config.raft.dataDir, config.storage.engine);
    const clients = new LocalClients(config);
    const node = new NodeRunner(config, {
      output,
      fatal,
      onStopped,
      onOpened: () => undefined,
      embedding: {
        isTemporary: dataDir !== undefined,
        onListening: (next) => (accept = next),
        onWaiting: () => report({ type: 'waiting' }),
        onReady: (ready) =>
          void clients
            .releaseFormer(ready)
            .catch((err: unknown) =>
              runner?.logger.warn(
                { err },
                "could not release the previous run's locks and claims; they will expire instead",
              ),
            )
            .then(() => report({ type: 'ready' })),
      },
    });
    runner = node;
    parentPort?.on('message', (request: ThreadRequest) => {
      if (request.type === 'stop') node.stop();
      else if (accept === undefined) request.port.close();
      else {
        const { isRemoteWriter, isTrusted, remoteAddress } = request.caller;
        if (isRemoteWriter) clients.admitRemoteWriter();
        accept(Object.assign(new PortSocket(request.port), { remoteAddress }), isTrusted);
      }
    });
    await node.start(rejoin);
  } catch (error) {
    fatal(error);
  }
}
