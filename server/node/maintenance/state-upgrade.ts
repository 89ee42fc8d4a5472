/**
 * The leader raises the format of the state (`state-machine/kv/state-format.ts`) to the newest one
 * that all members share: after the first election of a new cluster, or at the end of a rolling
 * upgrade.
 */

import { encodeCommand } from '../../../state-machine/codec/commands.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import type { NodeId } from '../../../membership/configuration.js';
import { isInactive } from '../../../raft/reads.js';
import type { Node } from '../node.js';
import { NEXT_INTERVAL, UNTIL_CHANGE } from '../scheduler.js';

const EVERY_MS = 50;
/**
 * How long to watch for the first election, to react at once. The periodic task finds later ones.
 */
const FIRST_ELECTION_MS = 60_000;

/** The newest format that a member supports; undefined if it has not reported it yet. */
export type FormatOf = (id: NodeId) => number | undefined;

/** Runs until the state has the newest format, or the node stops. */
export function upgradeState(node: Node, formatOf: FormatOf, wallMs?: () => number): void {
  let isProposed = false;
  let cancelFirst = (): void => undefined;
  const check = (): void => {
    if (node.isStopped || node.stateFormat >= STATE_FORMAT) {
      stop();
      cancelFirst();
      return;
    }
    const format = findSharedFormat(node, formatOf);
    if (isProposed || format === undefined || format <= node.stateFormat) return;
    isProposed = true;
    const offset = wallMs && { wallClockOffsetMs: Math.max(0, Math.round(wallMs() - node.logTimeMs())) };
    const command = encodeCommand({ op: 'upgrade', format, ...offset });
    void node.propose(command).finally(() => (isProposed = false));
  };
  const stop = node.schedule(EVERY_MS, () => {
    check();
    // Keep polling on the leader: nothing wakes this task when a member returns with a newer
    // release.
    return node.raftStatus.role === 'leader' ? NEXT_INTERVAL : UNTIL_CHANGE;
  });
  // Run immediately after an election, since clients wait for the upgrade entry.
  void new Promise((resolve) => {
    cancelFirst = node.watchRaftStatus(({ role }) => role === 'leader', FIRST_ELECTION_MS, resolve);
  }).then(check);
}

/**
 * The newest format that all members support; undefined unless this node leads. An unreachable
 * member may come back with the previous release, so it blocks upgrades, except to
 * `OLDEST_SERVED_FORMAT`. The others can't serve without that format, and a member that lacks it is
 * refused anyway (`rpc/methods/hello.ts`).
 */
function findSharedFormat(
  { state, configuration, oldestServedFormat }: Node,
  formatOf: FormatOf,
): number | undefined {
  const { current } = state;
  if (current.role !== 'leader') return undefined;
  const formats = configuration.members
    .filter(({ id }) => id !== state.id)
    .map(({ id }) => (isInactive(state, current, id) ? 0 : (formatOf(id) ?? 0)));
  return Math.max(oldestServedFormat, Math.min(STATE_FORMAT, ...formats));
}
