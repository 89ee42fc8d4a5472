/** Executes membership requests: here if this node leads, else through the leader. */

import { deadlineAfter, type Deadline } from '../../common/deadline.js';
import type { Members } from '../../../membership/lifecycle/members.js';
import type { ClusterAnswer, ClusterOutcome, ClusterRequest } from '../../../membership/lifecycle/request.js';
import type { FreshReads } from '../reads/fresh-reads.js';
import { ServiceError, shuttingDown } from '../../../api/service-error.js';
import type { Authorize } from '../call-context.js';
import type { LeaderParts } from '../parts.js';

interface ChangeParts extends LeaderParts {
  readonly members: Members;
  readonly freshReads: FreshReads;
}

/** The part of a request's time that is reserved for its answer. */
const ANSWER_SHARE = 0.1;

/**
 * Retries after an uncertain attempt, which is safe: requests describe the desired result, so a
 * second attempt changes nothing. Rejects with a `ServiceError`.
 */
export async function changeCluster(
  parts: ChangeParts,
  request: ClusterRequest,
  authorize?: Authorize,
): Promise<ClusterAnswer> {
  const { node, clock, leadership, link, members, requestTimeoutMs } = parts;
  const deadline = deadlineAfter(clock, requestTimeoutMs * (1 - ANSWER_SHARE));
  let isUncertain = false;
  try {
    for (;;) {
      if (authorize !== undefined) {
        // Membership changes bypass the state machine, which refuses writes whose rights are
        // outdated. So catch up before checking the rights.
        await parts.freshReads.wait('linearizable', deadline);
        await authorize();
      }
      const leader = await leadership.leader(deadline);
      const outcome: ClusterOutcome =
        leader === node.state.id
          ? await members.execute(request, deadline)
          : await link.change(leader, request, deadline.remainingMs());
      // Clients don't retry this code. Each further attempt would hold up all writes again.
      if (outcome.status === 'waiting' && request.type === 'transfer') {
        const why = `${request.to ?? 'the successor'} has not taken over yet: it may be slow, down or catching up; check which node leads`;
        throw new ServiceError('membership-conflict', why, { outcome: 'unknown' });
      }
      if (outcome.status === 'done' || outcome.status === 'waiting') {
        if (leader !== node.state.id) await catchUp(parts, request, deadline);
        return outcome;
      }
      if (outcome.status === 'refused') throw new ServiceError('membership-conflict', outcome.why);
      if (outcome.status === 'unresolved') isUncertain = true;
      if (node.isStopped) throw shuttingDown();
      await leadership.settle(deadline);
      if (deadline.remainingMs() === 0) throw leadership.notTaken('change');
    }
  } catch (error) {
    if (!isUncertain || !(error instanceof ServiceError)) throw error;
    throw new ServiceError(
      'leadership-lost',
      `${error.message}; an earlier attempt may still take effect, so check the member list`,
      { cause: error },
    );
  }
}

/**
 * Waits until this follower has applied the change, before it answers the client. A failure is
 * ignored, since the change itself may have cut this node off from the leader.
 */
async function catchUp(
  { node, freshReads }: ChangeParts,
  request: ClusterRequest,
  deadline: Deadline,
): Promise<void> {
  if (request.type === 'remove' && request.id === node.state.id) return;
  try {
    await freshReads.wait('linearizable', deadline);
  } catch (error) {
    if (!(error instanceof ServiceError)) throw error;
  }
}
