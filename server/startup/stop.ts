/** Stops a node, and closes what the start has opened. */

import type { Logger } from 'pino';
import type { AssembledNode } from '../assembly/assemble-node.js';
import type { Stopped } from '../assembly/stop-node.js';
import type { ControlClient } from '../rpc/control-client.js';
import type { PeerTransport } from '../rpc/peer-transport.js';
import type { Listeners } from './listeners.js';

export interface StopParts {
  readonly running: Pick<AssembledNode, 'stop'>;
  readonly listeners: Pick<Listeners, 'drain' | 'close'>;
  readonly transport: Pick<PeerTransport, 'close'>;
  readonly control: Pick<ControlClient, 'close'>;
  readonly stores: readonly { close(): Promise<void> }[];
  /** Called when nothing is acknowledged any more, while the stores are still open. */
  readonly checkFiles?: () => Promise<void> | undefined;
  readonly logger: Logger;
}

export async function stopServer(parts: StopParts): Promise<Stopped> {
  const { running, listeners, transport, control, stores, logger } = parts;
  const stopped = await running.stop((timeoutMs) => listeners.drain(timeoutMs));
  control.close();
  // Answers to the last requests are sent before their connections are closed.
  await new Promise((resolve) => setImmediate(resolve));
  transport.close();
  await parts.checkFiles?.();
  await listeners.close();
  await Promise.all(stores.map((store) => store.close()));
  logger.info('stopped');
  return stopped;
}
