/** Operations on the cluster itself. */

import type { BackupsResponse } from '../../api/backups.js';
import type {
  ChangeResponse,
  ClusterStatusResponse,
  LogResponse,
  MembersReport,
  SnapshotResponse,
} from '../../api/types.js';
import type { Namespace } from '../namespace.js';
import { checkCount, checkKnownOptions } from '../settings.js';
import { bodyWith, fieldOf, type ResponseBody } from '../transport/response.js';
import type { ChangeResult, Cluster, NewMember, SnapshotResult } from '../types.js';
import { nonEmptyString } from './encoding.js';

const REQUIRED_FIELDS = ['id', 'raft', 'rpc', 'http'] as const;

export function createCluster(namespace: Namespace<unknown>): Cluster {
  return Object.freeze<Cluster>({
    status: (options) =>
      namespace.request('clusterStatus', {}, bodyWith<ClusterStatusResponse>('members'), options),
    members: (options) =>
      namespace.request('members', {}, fieldOf<MembersReport, 'members'>('members'), options),
    addMember: async (member, options) =>
      namespace.request('addMember', { body: memberOf(member) }, changeOf, options),
    removeMember: async (id, options) =>
      namespace.request('removeMember', { params: paramsOf(id) }, changeOf, options),
    promote: async (id, options) => namespace.request('promote', { params: paramsOf(id) }, changeOf, options),
    transferLeadership: async (to, options) => {
      const body = to === undefined ? {} : { to: nonEmptyString('id', to) };
      return namespace.request('transfer', { body }, changeOf, options);
    },
    log: async (limit, options) => {
      if (limit === 0) return [];
      const query = { limit: checkCount('limit', limit)?.toString() };
      return namespace.request('clusterLog', { query }, fieldOf<LogResponse, 'entries'>('entries'), options);
    },
    backups: (options) => namespace.request('backups', {}, bodyWith<BackupsResponse>('state'), options),
    snapshot: (options) => namespace.request('takeSnapshot', {}, snapshotOf, options),
  });
}

function memberOf(member: NewMember): NewMember {
  checkKnownOptions(member, [...REQUIRED_FIELDS, 'voter'], 'member.');
  for (const field of REQUIRED_FIELDS) nonEmptyString(`member.${field}`, member[field]);
  return member;
}

function paramsOf(id: string): { id: string } {
  return { id: nonEmptyString('id', id) };
}

function changeOf({ waitingFor }: Partial<ChangeResponse>): ChangeResult {
  return waitingFor === undefined ? { done: true } : { done: false, waitingFor };
}

function snapshotOf(body: ResponseBody): SnapshotResult {
  const change = changeOf(body);
  return change.done ? { done: true, snapshot: bodyWith<SnapshotResponse>('id')(body) } : change;
}
