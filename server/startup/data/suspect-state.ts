/**
 * Handles a state to which a committed entry could not be applied. Either the state is wrong, or
 * the entry fails on every node, in which case all of them would discard correct states. So the
 * process only flags the state as suspect when it exits, and the next start asks the others whether
 * they have applied that entry (`docs/internals/storage.md`).
 */

import { z } from 'zod';
import { messageOf } from '../../../configs/problem.js';
import { majority } from '../../../membership/quorum.js';
import { voters, type Configuration, type NodeId } from '../../../membership/configuration.js';
import { StorageError } from '../../../persistence/errors.js';
import {
  writeStateMarker,
  readStateMarker,
  removeStateMarker,
} from '../../../persistence/state/state-marker.js';
import type { Index } from '../../../raft/entry.js';
import { CLUSTER_STATUS_METHOD } from '../../rpc/methods/kv-wire.js';
import type { ControlClient } from '../../rpc/control-client.js';

const ASK_TIMEOUT_MS = 2000;

const statusSchema = z.looseObject({ lastApplied: z.int() });

/** Written synchronously, since the process exits next, with the error that this returns. */
export function flagSuspectState(dataDir: string, index: Index, cause: unknown): Error {
  const what = `applying the log up to entry ${index} failed: ${messageOf(cause)}`;
  writeStateMarker(dataDir, { kind: 'suspect', what, index });
  const remedy =
    'please report this and start the node again; if the cluster keeps stopping, restart every member with --skip-failed-entry or recovery.skipFailedEntry (docs/operations/troubleshooting.md, "An entry stops every node")';
  return new Error(`${what}; ${remedy}`, { cause });
}

interface CheckOptions {
  readonly dataDir: string;
  readonly self: NodeId;
  readonly configuration: Configuration | undefined;
  readonly control: Pick<ControlClient, 'call'>;
}

/**
 * @throws StorageError if a majority of the voters has applied the entry: the next start restores
 * the state. Otherwise the node continues with its state, and may fail again.
 */
export async function checkSuspectState(options: CheckOptions): Promise<void> {
  const { dataDir, self, configuration, control } = options;
  const flag = readStateMarker(dataDir);
  if (flag?.kind !== 'suspect') return;
  const voterIds = configuration === undefined ? [] : voters(configuration);
  const haveApplied = await Promise.all(
    voterIds
      .filter((id) => id !== self)
      .map(async (id) => {
        try {
          const answer = await control.call(id, CLUSTER_STATUS_METHOD, {}, ASK_TIMEOUT_MS);
          return statusSchema.parse(answer).lastApplied >= flag.index;
        } catch {
          // A missing answer does not count.
          return false;
        }
      }),
  );
  if (voterIds.length === 0 || haveApplied.filter(Boolean).length < majority(voterIds.length)) return;
  const what = `${flag.what}, but a majority of the nodes has applied it`;
  writeStateMarker(dataDir, { kind: 'diverged', what, index: flag.index });
  throw new StorageError(
    'recoverable',
    `${what}: this node's state is incorrect and will be rebuilt at the next start`,
    undefined,
    'state',
  );
}

/** Call this when the node has applied everything that was committed when it started. */
export async function clearSuspectState(dataDir: string): Promise<void> {
  if (readStateMarker(dataDir)?.kind === 'suspect') await removeStateMarker(dataDir);
}
