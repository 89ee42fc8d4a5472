/**
 * The calls of etcd's v3 API with their gRPC names: `[stream] <request> <response> <required
 * rights> <JSON path, or ->`. A streaming call may have many requests and responses.
 */

import type { MessageName } from './messages.js';

export const METHODS = {
  'etcdserverpb.KV/Range': 'RangeRequest RangeResponse read /v3/kv/range',
  'etcdserverpb.KV/RangeStream': 'stream RangeRequest RangeStreamResponse read -',
  'etcdserverpb.KV/Put': 'PutRequest PutResponse write /v3/kv/put',
  'etcdserverpb.KV/DeleteRange': 'DeleteRangeRequest DeleteRangeResponse write /v3/kv/deleterange',
  // The writes in a transaction are checked separately.
  'etcdserverpb.KV/Txn': 'TxnRequest TxnResponse read /v3/kv/txn',
  'etcdserverpb.KV/Compact': 'CompactionRequest OnlyHeader admin /v3/kv/compaction',

  'etcdserverpb.Watch/Watch': 'stream WatchRequest WatchResponse read /v3/watch',

  'etcdserverpb.Lease/LeaseGrant': 'LeaseGrantRequest LeaseGrantResponse write /v3/lease/grant',
  'etcdserverpb.Lease/LeaseRevoke': 'LeaseRequest OnlyHeader write /v3/lease/revoke',
  'etcdserverpb.Lease/LeaseKeepAlive': 'stream LeaseRequest LeaseKeepAliveResponse write /v3/lease/keepalive',
  'etcdserverpb.Lease/LeaseTimeToLive':
    'LeaseTimeToLiveRequest LeaseTimeToLiveResponse read /v3/lease/timetolive',
  'etcdserverpb.Lease/LeaseLeases': 'Empty LeaseLeasesResponse read /v3/lease/leases',

  'etcdserverpb.Cluster/MemberAdd': 'MemberAddRequest MemberAddResponse admin /v3/cluster/member/add',
  'etcdserverpb.Cluster/MemberRemove': 'MemberRequest MembersResponse admin /v3/cluster/member/remove',
  'etcdserverpb.Cluster/MemberUpdate': 'MemberUpdateRequest MembersResponse admin /v3/cluster/member/update',
  'etcdserverpb.Cluster/MemberList': 'MemberListRequest MembersResponse user /v3/cluster/member/list',
  'etcdserverpb.Cluster/MemberPromote': 'MemberRequest MembersResponse admin /v3/cluster/member/promote',

  'etcdserverpb.Maintenance/Alarm': 'AlarmRequest AlarmResponse user /v3/maintenance/alarm',
  'etcdserverpb.Maintenance/Status': 'Empty StatusResponse none /v3/maintenance/status',
  'etcdserverpb.Maintenance/Defragment': 'Empty OnlyHeader admin /v3/maintenance/defragment',
  'etcdserverpb.Maintenance/Hash': 'Empty HashResponse admin /v3/maintenance/hash',
  'etcdserverpb.Maintenance/HashKV': 'HashKVRequest HashKVResponse admin /v3/maintenance/hashkv',
  'etcdserverpb.Maintenance/Snapshot': 'stream Empty SnapshotResponse admin /v3/maintenance/snapshot',
  'etcdserverpb.Maintenance/MoveLeader':
    'MoveLeaderRequest OnlyHeader admin /v3/maintenance/transfer-leadership',
  'etcdserverpb.Maintenance/Downgrade': 'Empty OnlyHeader admin /v3/maintenance/downgrade',

  'etcdserverpb.Auth/AuthEnable': 'Empty OnlyHeader admin /v3/auth/enable',
  'etcdserverpb.Auth/AuthDisable': 'Empty OnlyHeader admin /v3/auth/disable',
  'etcdserverpb.Auth/AuthStatus': 'Empty AuthStatusResponse admin /v3/auth/status',
  'etcdserverpb.Auth/Authenticate': 'AuthenticateRequest AuthenticateResponse none /v3/auth/authenticate',
  'etcdserverpb.Auth/UserAdd': 'AuthUserAddRequest OnlyHeader admin /v3/auth/user/add',
  // Users may read their own record and roles.
  'etcdserverpb.Auth/UserGet': 'AuthNameRequest AuthRolesResponse read /v3/auth/user/get',
  'etcdserverpb.Auth/UserList': 'Empty AuthUserListResponse admin /v3/auth/user/list',
  'etcdserverpb.Auth/UserDelete': 'AuthNameRequest OnlyHeader admin /v3/auth/user/delete',
  'etcdserverpb.Auth/UserChangePassword': 'AuthenticateRequest OnlyHeader admin /v3/auth/user/changepw',
  'etcdserverpb.Auth/UserGrantRole': 'AuthUserGrantRoleRequest OnlyHeader admin /v3/auth/user/grant',
  'etcdserverpb.Auth/UserRevokeRole': 'AuthUserRevokeRoleRequest OnlyHeader admin /v3/auth/user/revoke',
  'etcdserverpb.Auth/RoleAdd': 'AuthNameRequest OnlyHeader admin /v3/auth/role/add',
  'etcdserverpb.Auth/RoleGet': 'AuthRoleRequest AuthRoleGetResponse read /v3/auth/role/get',
  'etcdserverpb.Auth/RoleList': 'Empty AuthRolesResponse admin /v3/auth/role/list',
  'etcdserverpb.Auth/RoleDelete': 'AuthRoleRequest OnlyHeader admin /v3/auth/role/delete',
  'etcdserverpb.Auth/RoleGrantPermission':
    'AuthRoleGrantPermissionRequest OnlyHeader admin /v3/auth/role/grant',
  'etcdserverpb.Auth/RoleRevokePermission':
    'AuthRoleRevokePermissionRequest OnlyHeader admin /v3/auth/role/revoke',

  'v3lockpb.Lock/Lock': 'LockRequest LockResponse write /v3/lock/lock',
  'v3lockpb.Lock/Unlock': 'UnlockRequest OnlyHeader write /v3/lock/unlock',

  'v3electionpb.Election/Campaign': 'CampaignRequest CampaignResponse write /v3/election/campaign',
  'v3electionpb.Election/Proclaim': 'ProclaimRequest OnlyHeader write /v3/election/proclaim',
  'v3electionpb.Election/Leader': 'LeaderRequest LeaderResponse read /v3/election/leader',
  'v3electionpb.Election/Observe': 'stream LeaderRequest LeaderResponse read /v3/election/observe',
  'v3electionpb.Election/Resign': 'ResignRequest OnlyHeader write /v3/election/resign',

  'grpc.health.v1.Health/Check': 'HealthCheckRequest HealthCheckResponse none -',
  'grpc.health.v1.Health/Watch': 'stream HealthCheckRequest HealthCheckResponse none -',
} as const;

export type MethodName = keyof typeof METHODS;

type Definition<Name extends MethodName> = (typeof METHODS)[Name] extends `stream ${infer Rest}`
  ? Rest
  : (typeof METHODS)[Name];

/** The names of the messages of a call. */
export type RequestName<Name extends MethodName> =
  Definition<Name> extends `${infer Request extends MessageName} ${string}` ? Request : never;
export type ResponseName<Name extends MethodName> =
  Definition<Name> extends `${string} ${infer Response extends MessageName} ${string}` ? Response : never;

/** A row of the table; `request` and `response` are the names of its messages. */
export interface MethodType {
  readonly name: MethodName;
  readonly path: string;
  readonly rights: 'read' | 'write' | 'admin' | 'user' | 'none';
  readonly request: MessageName;
  readonly response: MessageName;
  readonly isStream: boolean;
}

export function methodType(name: MethodName): MethodType {
  const words = METHODS[name].split(' ');
  const [request, response, rights, path] = words.slice(-4);
  return { name, path, rights, request, response, isStream: words[0] === 'stream' } as MethodType;
}

export const METHOD_TYPES = (Object.keys(METHODS) as MethodName[]).map(methodType);
