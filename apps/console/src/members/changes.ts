/** What an administrator can do with the members. */

import { useEffect, useState } from 'preact/hooks';
import { formatSize } from '../../../../api/format/format-size.js';
import type {
  ChangeResponse,
  ClusterStatusResponse,
  MemberStatus,
  SnapshotResponse,
} from '../../../../api/types.js';
import { call, isInDoubt } from '../api.js';
import { majorityOf } from '../cluster/health.js';
import { noteRemoval } from '../cluster/status.js';
import type { Prompt, Prompts } from '../prompt.js';

const CHANGE_TIMEOUT_MS = 30_000;
const DONE = 'Done.';

export type NewMember = Pick<MemberStatus, 'id' | 'raft' | 'rpc' | 'http'>;

async function change(method: 'POST' | 'DELETE', path: string, body?: object): Promise<string> {
  const signal = AbortSignal.timeout(CHANGE_TIMEOUT_MS);
  const answer = await call<ChangeResponse>(path, { method, signal, ...(body && { body }) });
  return answer.waitingFor === undefined ? DONE : `In progress, waiting for ${answer.waitingFor}.`;
}

/** Lists a member's actions. The error of a late transfer is replaced once that member leads. */
export function useMemberActions(status: ClusterStatusResponse, { prompt, action }: Prompts) {
  const [lateId, setLateId] = useState<string>();
  useEffect(() => {
    const hasTakenOver = lateId === status.leaderId;
    if (hasTakenOver) action.run(() => Promise.resolve(`${lateId} is the leader now.`));
    if (hasTakenOver || prompt !== undefined) setLateId(undefined);
  }, [lateId, status.leaderId, prompt, action]);
  return (member: MemberStatus) => actionsFor(member, status, setLateId);
}

function actionsFor(
  member: MemberStatus,
  { members, leaderId }: ClusterStatusResponse,
  onLateTransfer: (id: string) => void,
): readonly Prompt[] {
  const { id, voter } = member;
  const path = `cluster/members/${encodeURIComponent(id)}`;
  const voters = members.filter((one) => one.voter).length;
  const actions: Prompt[] = [];
  if (!voter)
    actions.push({
      action: 'Promote',
      title: `Promote ${id}`,
      effect:
        `${id} becomes a voter once it has caught up. The cluster will then need ` +
        `${majorityOf(voters + 1)} of ${voters + 1} voters to be up.`,
      work: () => change('POST', `${path}/promote`),
    });
  else if (
    id !== leaderId &&
    member.reachable === true &&
    member.ready === true &&
    member.receivesSnapshot !== true
  )
    actions.push({
      action: 'Make leader',
      title: `Make ${id} the leader`,
      effect:
        `${leaderId ?? 'The leader'} transfers leadership to ${id}. Requests are delayed by a ` +
        'few milliseconds.',
      work: () =>
        change('POST', 'cluster/transfer', { to: id }).catch((error: unknown) => {
          if (isInDoubt(error)) onLateTransfer(id);
          throw error;
        }),
    });
  if (members.length > 1)
    actions.push({
      action: 'Remove',
      title: `Remove ${id}`,
      isDangerous: true,
      effect: voter
        ? `${id} leaves the cluster and stops. The cluster will then need ` +
          `${majorityOf(voters - 1)} of ${voters - 1} voters to be up. To join again, ${id} needs ` +
          'an empty data directory.'
        : `${id} leaves the cluster and stops. It has no vote.`,
      async work() {
        const message = await change('DELETE', path);
        if (message === DONE) noteRemoval(id);
        return message;
      },
    });
  return actions;
}

export function takeSnapshot(node: string): Prompt {
  return {
    action: 'Take snapshot',
    title: 'Take a snapshot',
    effect:
      `${node} writes its state to a file, without interrupting service. It then compacts its ` +
      'log, but keeps raft.trailingLog and any entries that a follower or backup needs.',
    async work() {
      const signal = AbortSignal.timeout(CHANGE_TIMEOUT_MS);
      const taken = await call<Partial<SnapshotResponse>>('snapshot', { method: 'POST', signal });
      return taken.bytes === undefined
        ? 'In progress.'
        : `Done: ${formatSize(taken.bytes)} at index ${taken.index ?? 0}.`;
    },
  };
}

export function addMember(member: NewMember): Prompt {
  return {
    action: 'Add',
    title: `Add ${member.id}`,
    effect:
      `${member.id} must be running with an empty data directory and --join, or it forms its own ` +
      'cluster. It receives all data, and becomes a voter once it has caught up.',
    work: () => change('POST', 'cluster/members', member),
  };
}
