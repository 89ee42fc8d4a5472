import type { ComponentChildren } from 'preact';
import { formatDuration } from '../../../../api/format/format-duration.js';
import type { ClusterStatusResponse, MemberStatus } from '../../../../api/types.js';
import { count } from '../format.js';
import { CONDITION_TEXT, conditionOf } from './health.js';
import { NodeName, nodeStyle } from './node-name.js';

interface TableProps {
  readonly status: ClusterStatusResponse;
  readonly actions?: (member: MemberStatus) => ComponentChildren;
}

/** The progress of each member. */
export function MemberTable({ status, actions }: TableProps) {
  const members = [...status.members].sort((a, b) => (a.id < b.id ? -1 : 1));
  const hasLeader = status.leaderId !== null;
  return (
    <div class="scroll">
      <table class={actions && 'has-actions'}>
        <thead>
          <tr>
            <th>Node</th>
            <th>State</th>
            <th class="replication minor">Replicated</th>
            <th class="replication number">Behind</th>
            <th class="replication number minor">Last contact</th>
            <th class="minor">HTTP address</th>
            <th class="minor">Version</th>
            {actions && <th class="number">Actions</th>}
          </tr>
        </thead>
        <tbody>
          {members.map((member) => {
            const condition = conditionOf(member, hasLeader);
            return (
              <tr key={member.id}>
                <th scope="row" class="wraps">
                  <NodeName id={member.id} />
                </th>
                <td class="tight">
                  <span class={`state ${condition}`}>{CONDITION_TEXT[condition]}</span>
                  {!member.voter && ' (learner)'}
                </td>
                <td class="replication minor">
                  <Progress member={member} lastIndex={status.commitIndex} />
                </td>
                <td class="replication number">
                  {member.role === 'leader' || member.lagEntries === null ? '–' : count(member.lagEntries)}
                </td>
                <td class="replication number minor">
                  {member.role === 'leader' || member.lastContactMs === null
                    ? '–'
                    : `${formatDuration(member.lastContactMs)} ago`}
                </td>
                <td class="minor wraps address">{member.http}</td>
                <td class="minor">{member.version ?? '–'}</td>
                {actions && (
                  <td class="number">
                    <div class="buttons">{actions(member)}</div>
                  </td>
                )}
              </tr>
            );
          })}
        </tbody>
      </table>
    </div>
  );
}

function Progress({ member, lastIndex }: { readonly member: MemberStatus; readonly lastIndex: number }) {
  const { snapshot, matchIndex } = member;
  if (snapshot !== null && snapshot.totalBytes !== null)
    return (
      <progress
        style={nodeStyle(member.id)}
        max={snapshot.totalBytes}
        value={snapshot.bytes}
        title={`snapshot: ${snapshot.phase}`}
      />
    );
  if (matchIndex === null) return <>–</>;
  return (
    <progress
      style={nodeStyle(member.id)}
      max={Math.max(lastIndex, 1)}
      value={matchIndex}
      title={`index ${count(matchIndex)}`}
    />
  );
}
