import type { MemberStatus } from '../../api/types.js';
import { ServiceError } from '../../api/service-error.js';

type MemberFormat = Pick<MemberStatus, 'id' | 'reachable' | 'stateFormat'>;

/**
 * The error for a request that needs a later format of the state.
 *
 * @param members as reported by the leader; empty if it could not be asked
 */
export function upgradePending(format: number, members: readonly MemberFormat[]): ServiceError {
  const reasons = pendingMembers(format, members);
  const what = reasons.length === 0 ? 'the upgrade is in progress' : reasons.join('; ');
  return new ServiceError('upgrade-pending', `every node must support state format ${format}: ${what}`);
}

/** Lists the members that prevent an upgrade to this state format, each with the remedy. */
export function pendingMembers(format: number, members: readonly MemberFormat[]): readonly string[] {
  const older = members.filter(({ stateFormat }) => (stateFormat ?? format) < format);
  const unreachable = members.filter(
    (member) => !older.includes(member) && (member.reachable === false || member.stateFormat === null),
  );
  return [
    ...(older.length === 0 ? [] : [`${idsOf(older)}: upgrade to this release`]),
    ...(unreachable.length === 0 ? [] : [`${idsOf(unreachable)}: not responding, start or remove it`]),
  ];
}

function idsOf(members: readonly Pick<MemberStatus, 'id'>[]): string {
  return members.map(({ id }) => id).join(', ');
}
