/** The messages of etcd's v3 API: `<type> <field number>`. Codec and types derive from them. */

export const ENUMS = {
  AlarmAction: { GET: 0, ACTIVATE: 1, DEACTIVATE: 2 },
  AlarmType: { NONE: 0, NOSPACE: 1, CORRUPT: 2 },
  CompareResult: { EQUAL: 0, GREATER: 1, LESS: 2, NOT_EQUAL: 3 },
  CompareTarget: { VERSION: 0, CREATE: 1, MOD: 2, VALUE: 3, LEASE: 4 },
  EventType: { PUT: 0, DELETE: 1 },
  FilterType: { NOPUT: 0, NODELETE: 1 },
  PermissionType: { READ: 0, WRITE: 1, READWRITE: 2 },
  ServingStatus: { UNKNOWN: 0, SERVING: 1, NOT_SERVING: 2, SERVICE_UNKNOWN: 3 },
  SortOrder: { NONE: 0, ASCEND: 1, DESCEND: 2 },
  SortTarget: { KEY: 0, VERSION: 1, CREATE: 2, MOD: 3, VALUE: 4 },
} as const;

const HEADER = { header: 'ResponseHeader 1' } as const;
const RANGE = { key: 'bytes 1', range_end: 'bytes 2' } as const;
const LEASE = { ...HEADER, ID: 'id64 2', TTL: 'int64 3' } as const;

export const MESSAGES = {
  KeyValue: {
    key: 'bytes 1',
    create_revision: 'int64 2',
    mod_revision: 'int64 3',
    version: 'int64 4',
    value: 'bytes 5',
    lease: 'id64 6',
  },
  Event: { type: 'EventType 1', kv: 'KeyValue 2', prev_kv: 'KeyValue 3' },
  ResponseHeader: {
    cluster_id: 'uint64 1',
    member_id: 'uint64 2',
    revision: 'int64 3',
    raft_term: 'uint64 4',
  },
  OnlyHeader: HEADER,
  Empty: {},

  RangeRequest: {
    ...RANGE,
    limit: 'int64 3',
    revision: 'int64 4',
    sort_order: 'SortOrder 5',
    sort_target: 'SortTarget 6',
    serializable: 'bool 7',
    keys_only: 'bool 8',
    count_only: 'bool 9',
    min_mod_revision: 'int64 10',
    max_mod_revision: 'int64 11',
    min_create_revision: 'int64 12',
    max_create_revision: 'int64 13',
  },
  RangeResponse: { ...HEADER, kvs: 'repeated KeyValue 2', more: 'bool 3', count: 'int64 4' },
  RangeStreamResponse: { range_response: 'RangeResponse 1' },
  PutRequest: {
    key: 'bytes 1',
    value: 'bytes 2',
    lease: 'id64 3',
    prev_kv: 'bool 4',
    ignore_value: 'bool 5',
    ignore_lease: 'bool 6',
  },
  PutResponse: { ...HEADER, prev_kv: 'KeyValue 2' },
  DeleteRangeRequest: { ...RANGE, prev_kv: 'bool 3' },
  DeleteRangeResponse: { ...HEADER, deleted: 'int64 2', prev_kvs: 'repeated KeyValue 3' },
  RequestOp: {
    request_range: 'RangeRequest 1',
    request_put: 'PutRequest 2',
    request_delete_range: 'DeleteRangeRequest 3',
    request_txn: 'TxnRequest 4',
  },
  ResponseOp: {
    response_range: 'RangeResponse 1',
    response_put: 'PutResponse 2',
    response_delete_range: 'DeleteRangeResponse 3',
    response_txn: 'TxnResponse 4',
  },
  Compare: {
    result: 'CompareResult 1',
    target: 'CompareTarget 2',
    key: 'bytes 3',
    version: 'int64 4',
    create_revision: 'int64 5',
    mod_revision: 'int64 6',
    value: 'bytes 7',
    lease: 'id64 8',
    range_end: 'bytes 64',
  },
  TxnRequest: {
    compare: 'repeated Compare 1',
    success: 'repeated RequestOp 2',
    failure: 'repeated RequestOp 3',
  },
  TxnResponse: { ...HEADER, succeeded: 'bool 2', responses: 'repeated ResponseOp 3' },
  CompactionRequest: { revision: 'int64 1', physical: 'bool 2' },

  WatchRequest: {
    create_request: 'WatchCreateRequest 1',
    cancel_request: 'WatchCancelRequest 2',
    progress_request: 'Empty 3',
  },
  WatchCreateRequest: {
    ...RANGE,
    start_revision: 'int64 3',
    progress_notify: 'bool 4',
    filters: 'repeated FilterType 5',
    prev_kv: 'bool 6',
    watch_id: 'id64 7',
    fragment: 'bool 8',
  },
  WatchCancelRequest: { watch_id: 'id64 1' },
  WatchResponse: {
    ...HEADER,
    watch_id: 'id64 2',
    created: 'bool 3',
    canceled: 'bool 4',
    compact_revision: 'int64 5',
    cancel_reason: 'string 6',
    fragment: 'bool 7',
    events: 'repeated Event 11',
  },

  LeaseGrantRequest: { TTL: 'int64 1', ID: 'id64 2' },
  LeaseGrantResponse: { ...LEASE, error: 'string 4' },
  /** Not on the wire, but in the snapshots of etcd. */
  StoredLease: { ID: 'id64 1', TTL: 'int64 2', RemainingTTL: 'int64 3' },
  LeaseRequest: { ID: 'id64 1' },
  LeaseKeepAliveResponse: LEASE,
  LeaseTimeToLiveRequest: { ID: 'id64 1', keys: 'bool 2' },
  LeaseTimeToLiveResponse: { ...LEASE, grantedTTL: 'int64 4', keys: 'repeated bytes 5' },
  LeaseLeasesResponse: { ...HEADER, leases: 'repeated LeaseRequest 2' },

  Member: {
    ID: 'uint64 1',
    name: 'string 2',
    peerURLs: 'repeated string 3',
    clientURLs: 'repeated string 4',
    isLearner: 'bool 5',
  },
  MemberAddRequest: { peerURLs: 'repeated string 1', isLearner: 'bool 2' },
  MemberAddResponse: { ...HEADER, member: 'Member 2', members: 'repeated Member 3' },
  MemberRequest: { ID: 'uint64 1' },
  MemberUpdateRequest: { ID: 'uint64 1', peerURLs: 'repeated string 2' },
  MemberListRequest: { linearizable: 'bool 1' },
  MembersResponse: { ...HEADER, members: 'repeated Member 2' },

  AlarmRequest: { action: 'AlarmAction 1', memberID: 'uint64 2', alarm: 'AlarmType 3' },
  AlarmMember: { memberID: 'uint64 1', alarm: 'AlarmType 2' },
  AlarmResponse: { ...HEADER, alarms: 'repeated AlarmMember 2' },
  StatusResponse: {
    ...HEADER,
    version: 'string 2',
    dbSize: 'int64 3',
    leader: 'uint64 4',
    raftIndex: 'uint64 5',
    raftTerm: 'uint64 6',
    raftAppliedIndex: 'uint64 7',
    errors: 'repeated string 8',
    dbSizeInUse: 'int64 9',
    isLearner: 'bool 10',
    storageVersion: 'string 11',
    dbSizeQuota: 'int64 12',
    downgradeInfo: 'DowngradeInfo 13',
  },
  DowngradeInfo: { enabled: 'bool 1', targetVersion: 'string 2' },
  HashResponse: { ...HEADER, hash: 'uint32 2' },
  HashKVRequest: { revision: 'int64 1' },
  HashKVResponse: { ...HEADER, hash: 'uint32 2', compact_revision: 'int64 3', hash_revision: 'int64 4' },
  SnapshotResponse: { ...HEADER, remaining_bytes: 'uint64 2', blob: 'bytes 3', version: 'string 4' },
  MoveLeaderRequest: { targetID: 'uint64 1' },

  AuthStatusResponse: { ...HEADER, enabled: 'bool 2', authRevision: 'uint64 3' },
  AuthenticateRequest: { name: 'string 1', password: 'string 2' },
  AuthenticateResponse: { ...HEADER, token: 'string 2' },
  UserAddOptions: { no_password: 'bool 1' },
  AuthUserAddRequest: { name: 'string 1', password: 'string 2', options: 'UserAddOptions 3' },
  AuthNameRequest: { name: 'string 1' },
  AuthRoleRequest: { role: 'string 1' },
  AuthUserGrantRoleRequest: { user: 'string 1', role: 'string 2' },
  AuthUserRevokeRoleRequest: { name: 'string 1', role: 'string 2' },
  Permission: { permType: 'PermissionType 1', key: 'bytes 2', range_end: 'bytes 3' },
  /** Not on the wire, but in the snapshots of etcd. */
  StoredUser: { name: 'string 1', roles: 'repeated string 3' },
  StoredRole: { name: 'string 1', keyPermission: 'repeated Permission 2' },
  AuthRoleGrantPermissionRequest: { name: 'string 1', perm: 'Permission 2' },
  AuthRoleRevokePermissionRequest: { role: 'string 1', key: 'bytes 2', range_end: 'bytes 3' },
  AuthRolesResponse: { ...HEADER, roles: 'repeated string 2' },
  AuthUserListResponse: { ...HEADER, users: 'repeated string 2' },
  AuthRoleGetResponse: { ...HEADER, perm: 'repeated Permission 2' },

  LockRequest: { name: 'bytes 1', lease: 'id64 2' },
  LockResponse: { ...HEADER, key: 'bytes 2' },
  UnlockRequest: { key: 'bytes 1' },
  LeaderKey: { name: 'bytes 1', key: 'bytes 2', rev: 'int64 3', lease: 'id64 4' },
  CampaignRequest: { name: 'bytes 1', lease: 'id64 2', value: 'bytes 3' },
  CampaignResponse: { ...HEADER, leader: 'LeaderKey 2' },
  LeaderRequest: { name: 'bytes 1' },
  LeaderResponse: { ...HEADER, kv: 'KeyValue 2' },
  ResignRequest: { leader: 'LeaderKey 1' },
  ProclaimRequest: { leader: 'LeaderKey 1', value: 'bytes 2' },

  HealthCheckRequest: { service: 'string 1' },
  HealthCheckResponse: { status: 'ServingStatus 1' },
} as const;

/**
 * Integers are numbers: the store's are all exact, and a client's larger ones match nothing. The
 * exception is `id64`, an `int64` that clients choose: it is a bigint if it is no safe integer.
 */
interface Scalars {
  readonly bytes: Uint8Array;
  readonly string: string;
  readonly bool: boolean;
  readonly uint32: number;
  readonly int64: number;
  readonly uint64: number;
  readonly id64: Id64;
}

export type Id64 = number | bigint;

export type MessageName = keyof typeof MESSAGES;
type Fields<Name extends MessageName> = (typeof MESSAGES)[Name];

type Element<Type, Direction extends 'sent' | 'received'> = Type extends keyof Scalars
  ? Scalars[Type]
  : Type extends keyof typeof ENUMS
    ? number
    : Type extends MessageName
      ? { sent: Message<Type>; received: Received<Type> }[Direction]
      : never;

type Value<
  Definition,
  Direction extends 'sent' | 'received',
> = Definition extends `repeated ${infer Type} ${number}`
  ? readonly Element<Type, Direction>[]
  : Definition extends `${infer Type} ${number}`
    ? Element<Type, Direction>
    : never;

/** The messages that can be sent in pieces, each with the list that the pieces continue. */
export const LISTS = {
  RangeResponse: 'kvs',
  DeleteRangeResponse: 'prev_kvs',
  WatchResponse: 'events',
} as const;

/**
 * Protocol Buffers merges messages that follow each other. So a long list can be encoded page by
 * page, and events once for all their receivers.
 */
export interface InPieces {
  /** Encoded messages of the same type, which hold nothing but further elements of its list. */
  readonly pieces?: readonly Uint8Array[];
}

/** A message to send; omitted fields have their defaults. */
export type Message<Name extends MessageName> = {
  readonly [Field in keyof Fields<Name>]?: Value<Fields<Name>[Field], 'sent'>;
} & (Name extends keyof typeof LISTS ? InPieces : unknown);

/** A received message: all fields are present; nested messages may be null. */
export type Received<Name extends MessageName> = {
  readonly [Field in keyof Fields<Name>]:
    | Value<Fields<Name>[Field], 'received'>
    | (Fields<Name>[Field] extends `${MessageName} ${number}` ? null : never);
};

export interface FieldType {
  readonly name: string;
  readonly id: number;
  readonly type: string;
  readonly isRepeated: boolean;
}

/** Cached, since every element of a list asks for its fields. */
const parsedFields = new Map<MessageName, readonly FieldType[]>();

export function fieldsOf(name: MessageName): readonly FieldType[] {
  const fields = parsedFields.get(name) ?? parseFields(name);
  parsedFields.set(name, fields);
  return fields;
}

function parseFields(name: MessageName): readonly FieldType[] {
  return Object.entries(MESSAGES[name]).map(([field, definition]: [string, string]) => {
    const words = definition.split(' ');
    return {
      name: field,
      id: Number(words.at(-1)),
      type: words.at(-2) ?? '',
      isRepeated: words.length === 3,
    };
  });
}

export function isMessage(type: string): type is MessageName {
  return Object.hasOwn(MESSAGES, type);
}

export function hasList(name: string): name is keyof typeof LISTS {
  return Object.hasOwn(LISTS, name);
}

export function isEnum(type: string): type is keyof typeof ENUMS {
  return Object.hasOwn(ENUMS, type);
}
