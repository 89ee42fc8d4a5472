/** Starts a node in four stages, each of which uses the result of the one before. */

import path from 'node:path';
import { recordedEngine } from '../../persistence/directory/identity.js';
import { claimData, rotateKey, type ClaimedData } from './data/claim-data.js';
import { closeData, openData } from './data/open-data.js';
import { checkAddresses } from './addresses.js';
import type { StartOptions } from './options.js';
import { becomeReachable } from './stages/listen.js';
import { recover } from './stages/recover.js';
import { run, type RunningServer } from './stages/run.js';
import { Settings } from './settings.js';

/**
 * Resolves when the node listens and participates; `/readyz` shows when it has caught up.
 *
 * @throws EngineUnavailableError; StorageError if the data directory can't be used; ListenError if
 * an address is not available; ConfigError if the trace can't be written, or the files of `tls` are
 * invalid
 */
export async function startServer(options: StartOptions): Promise<RunningServer> {
  const { config, logger } = options;
  const settings = new Settings(config, logger);
  // A configuration with a wrong address may have a wrong id as well, which a new data directory
  // would keep.
  if ((await recordedEngine(config.raft.dataDir)) === undefined) await checkAddresses(config);
  const claim = await claimData(config, logger);
  try {
    await options.events?.keepIn(path.join(config.raft.dataDir, 'events'), claim.encryption);
    const running = await startIn(claim, settings, options);
    return {
      reload(next) {
        running.reload(next);
        void rotateKey(claim, next, logger);
      },
      async stop() {
        await running.stop();
        await options.events?.flushed();
        await claim.release();
      },
    };
  } catch (error) {
    await claim.release();
    throw error;
  }
}

async function startIn(
  claim: ClaimedData,
  settings: Settings,
  options: StartOptions,
): Promise<RunningServer> {
  const data = await openData(options, claim, settings.credentials);
  try {
    const reachable = await becomeReachable(options, settings, data);
    try {
      const recovered = await recover(reachable);
      return await run(reachable, recovered);
    } catch (error) {
      reachable.observed.stop();
      reachable.transport.close();
      reachable.control.close();
      await reachable.listeners.close();
      throw error;
    }
  } catch (error) {
    await closeData(data);
    throw error;
  }
}
