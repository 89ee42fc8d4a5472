/** A manager is a gateway that also collects the events of all nodes, and serves them. */

import type { Logger } from 'pino';
import { startGateway } from '../gateway/gateway.js';
import { EventStore } from './event-store.js';
import { LogTail } from './log-tail.js';
import { type CollectorSettings, EventCollector } from './event-collector.js';
import { managerRoutes } from './routes.js';

interface ManagerSettings extends CollectorSettings {
  readonly dbPath: string;
  readonly outputDir: string;
}

export interface Manager {
  readonly port: number;
  stop(graceMs: number): Promise<void>;
}

/** Rejects if the address is not available, or the database can't be opened. */
export async function startManager(
  settings: ManagerSettings,
  logger: Logger,
  log = new LogTail(),
): Promise<Manager> {
  const { gateway, dbPath, outputDir } = settings;
  const store = await EventStore.open(dbPath, outputDir);
  if (store.indexError !== undefined)
    logger.warn(
      { why: store.indexError.message },
      'the indexes could not be built, so lists and statistics are slower; free some disk space, and restart kv-manager',
    );
  try {
    const collector = new EventCollector(settings, store, logger);
    const server = await startGateway(gateway, logger, managerRoutes({ collector, store, log }));
    collector.start();
    return {
      port: server.port,
      async stop(graceMs) {
        await Promise.all([server.stop(graceMs), collector.stop()]);
        store.close();
      },
    };
  } catch (error) {
    store.close();
    throw error;
  }
}
