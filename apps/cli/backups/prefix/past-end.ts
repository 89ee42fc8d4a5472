/** Refuses a time after the archive's end, unless the keys weren't written between the two. */

import { CompactedError } from 'quorumkv-client';
import { formatMoment } from '../../../../backup/describe.js';
import type { Replayed } from '../../../../backup/restore/replay.js';
import type { Context } from '../../context.js';

type Keys = { readonly prefix: string } | { readonly key: string };

export async function refuseOtherCluster({ client, signal }: Context, replayed: Replayed): Promise<void> {
  if ((await client.cluster.status({ signal })).clusterId === replayed.clusterId) return;
  throw describeRefusal(
    replayed,
    "it belongs to another cluster, such as this one before a restore; pass this cluster's backups.to as --from",
  );
}

/** Call this only if the keys differ from the archive's, or it waits for their next change. */
export async function refuseUnarchivedWrites(
  context: Context,
  keys: Keys,
  replayed: Replayed,
  timeMs: number,
): Promise<void> {
  if ((await findFirstChangeMs(context, keys, replayed.moment.index)) > timeMs) return;
  throw describeRefusal(
    replayed,
    'it may lack changes from before that time; try again in a few seconds, and check "kv health check" if this persists',
  );
}

/** The time of the first change after a revision; -Infinity if the history no longer has it. */
async function findFirstChangeMs({ client, signal, timeoutMs }: Context, keys: Keys, after: number) {
  const limit = AbortSignal.timeout(timeoutMs);
  const options = { fromRevision: String(after + 1), signal: AbortSignal.any([signal, limit]) };
  try {
    for await (const { key, revision } of client.watch(keys, options)) {
      for await (const { versions } of client.historyPages(key, { signal })) {
        const version = versions.find((one) => one.revision === revision);
        if (version !== undefined) return version.time?.getTime() ?? -Infinity;
      }
      break;
    }
  } catch (error) {
    if (!(error instanceof CompactedError) && !limit.aborted) throw error;
  }
  return -Infinity;
}

function describeRefusal({ moment }: Replayed, why: string): Error {
  return new Error(
    `nothing was changed: the archive ends earlier, at ${formatMoment(moment)}, and ${why}. To restore the archive's last state anyway, pass --revision ${moment.index} instead of --at`,
  );
}
