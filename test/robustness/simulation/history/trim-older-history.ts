/** What the leader of a release with state format 4 did, whose entries every node must replay. */

import type { Process } from '../../../../apps/testing/cluster/process.js';
import { TRIM_REVISIONS_MAX } from '../../../../state-machine/kv/commands/command.js';
import {
  HISTORY_ROWS,
  historyBytesOf,
  revisionOfHistoryRow,
} from '../../../../state-machine/kv/layout/change-rows.js';
import { HISTORY_BYTES_ROW } from '../../../../state-machine/kv/layout/floor.js';
import { blobsOf } from '../../../../state-machine/kv/older-formats/history.js';
import { decodeCount } from '../../../../state-machine/kv/rows.js';
import { supports } from '../../../../state-machine/kv/state-format.js';
import { fetchDecoded, fetchRange } from '../../../../persistence/state-store.js';
import { encodeCommand } from '../../../../state-machine/codec/commands.js';

/** Proposes to delete the oldest changes, until the history has `bytesMax` at most. */
export async function trimOlderHistory({ node, state }: Process, bytesMax: number): Promise<void> {
  const mayTrim = (): boolean => node.isLeader() && !supports(node.stateFormat, 'versionRows');
  if (!mayTrim()) return;
  const usedBytes = await fetchDecoded(state, [HISTORY_BYTES_ROW], decodeCount);
  if (!mayTrim() || usedBytes <= bytesMax) return;
  const range = { ...HISTORY_ROWS, limit: TRIM_REVISIONS_MAX, bytesMax: Infinity };
  const { entries } = await fetchRange(state, range);
  let bytes = 0;
  const trimmed = entries.filter(([, record]) => {
    const isNeeded = usedBytes - bytes > bytesMax;
    if (isNeeded) bytes += historyBytesOf(record);
    return isNeeded;
  });
  if (!mayTrim() || trimmed.length === 0) return;
  const revisions = trimmed.map(([row]) => revisionOfHistoryRow(row));
  const values = trimmed.flatMap(([row, record]) => blobsOf(revisionOfHistoryRow(row), record));
  await node.propose(encodeCommand({ op: 'trim-history', revisions, bytes, values }));
}
