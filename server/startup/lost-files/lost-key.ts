/** A node whose key file is lost goes on, since its memory may hold the last copy of the key. */

import { statFile } from '../../../persistence/checks/file-checks.js';
import type { NodeContext } from '../context.js';

/** The check reports each loss once. */
export function createKeyFileCheck({ settings, data, options }: NodeContext): () => Promise<void> {
  let wasLost = false;
  return async () => {
    const { keyFile: file } = settings.config.storage.encryption;
    if (file === '' || data.claim.encryption === undefined) return;
    const isLost = await statFile(file).then(
      // A pipe has no size.
      (found) => found === undefined || (found.isFile() && found.size === 0n),
      () => wasLost,
    );
    if (isLost && !wasLost)
      options.logger.error(
        { event: 'file-lost', file },
        `the key file ${file} was deleted or emptied, and the node can't start without it: put it back. If you have no copy, don't stop the node: write a new key to that file with "openssl rand -hex 32", and send SIGHUP`,
      );
    wasLost = isLost;
  };
}
