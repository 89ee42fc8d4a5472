/** The part of etcd's Protocol Buffers that a move uses: on the wire, and in snapshot files. */

import protobuf from 'protobufjs';
import { z } from 'zod';

const { root } = protobuf.parse(`
  syntax = "proto3";
  message Header { int64 revision = 3; }
  message KeyValue {
    bytes key = 1; int64 create_revision = 2; int64 mod_revision = 3; bytes value = 5; int64 lease = 6;
  }
  message StoredLease { int64 id = 1; int64 ttl = 2; int64 remaining_ttl = 3; }

  message Empty {}
  message OnlyHeader { Header header = 1; }
  message RangeRequest {
    bytes key = 1; bytes range_end = 2; int64 limit = 3; int64 revision = 4; bool count_only = 9;
  }
  message RangeResponse { Header header = 1; repeated KeyValue kvs = 2; bool more = 3; int64 count = 4; }
  message PutRequest { bytes key = 1; bytes value = 2; int64 lease = 3; }
  message DeleteRangeRequest { bytes key = 1; bytes range_end = 2; }
  message RequestOp { PutRequest put = 2; DeleteRangeRequest delete = 3; }
  message TxnRequest { repeated RequestOp success = 2; }
  message CompactionRequest { int64 revision = 1; }

  message WatchCreateRequest { bytes key = 1; bytes range_end = 2; int64 start_revision = 3; }
  message WatchRequest { WatchCreateRequest create = 1; }
  message Event { bool is_delete = 1; KeyValue kv = 2; }
  message WatchResponse {
    bool canceled = 4; int64 compact_revision = 5; string cancel_reason = 6; repeated Event events = 11;
  }

  message LeaseId { int64 id = 1; }
  message LeaseGrantRequest { int64 ttl = 1; int64 id = 2; }
  message LeaseResponse { int64 ttl = 3; }
  message LeaseTimeToLiveResponse { int64 ttl = 3; int64 granted_ttl = 4; }
  message LeaseLeasesResponse { repeated LeaseId leases = 2; }

  message AuthenticateRequest { string name = 1; string password = 2; }
  message AuthenticateResponse { string token = 2; }
`);

/** Integers of 64 bits are decoded as strings. */
const integer = z.string().transform(Number);
const bytes = z.instanceof(Buffer);
const header = z.object({ revision: integer });
const keyValue = z.object({
  key: bytes,
  value: bytes,
  createRevision: integer,
  modRevision: integer,
  lease: z.string(),
});

const DECODED = {
  KeyValue: keyValue,
  StoredLease: z.object({ id: z.string(), ttl: integer, remainingTtl: integer }),
  OnlyHeader: z.object({ header }),
  RangeResponse: z.object({ header, kvs: z.array(keyValue), more: z.boolean(), count: integer }),
  WatchResponse: z.object({
    canceled: z.boolean(),
    compactRevision: integer,
    cancelReason: z.string(),
    events: z.array(z.object({ isDelete: z.boolean(), kv: keyValue })),
  }),
  LeaseResponse: z.object({ ttl: integer }),
  LeaseTimeToLiveResponse: z.object({ ttl: integer, grantedTtl: integer }),
  LeaseLeasesResponse: z.object({ leases: z.array(z.object({ id: z.string() })) }),
  AuthenticateResponse: z.object({ token: z.string() }),
};

type DecodedName = keyof typeof DECODED;
export type Decoded<Name extends DecodedName> = z.infer<(typeof DECODED)[Name]>;

/** The messages of the request and of the response. */
export const METHODS = {
  'KV/Range': ['RangeRequest', 'RangeResponse'],
  'KV/DeleteRange': ['DeleteRangeRequest', 'OnlyHeader'],
  'KV/Txn': ['TxnRequest', 'OnlyHeader'],
  'KV/Compact': ['CompactionRequest', 'OnlyHeader'],
  'Watch/Watch': ['WatchRequest', 'WatchResponse'],
  'Lease/LeaseGrant': ['LeaseGrantRequest', 'LeaseResponse'],
  'Lease/LeaseRevoke': ['LeaseId', 'OnlyHeader'],
  'Lease/LeaseKeepAlive': ['LeaseId', 'LeaseResponse'],
  'Lease/LeaseTimeToLive': ['LeaseId', 'LeaseTimeToLiveResponse'],
  'Lease/LeaseLeases': ['Empty', 'LeaseLeasesResponse'],
  'Auth/Authenticate': ['AuthenticateRequest', 'AuthenticateResponse'],
} as const;

export type Method = keyof typeof METHODS;
export type Response<Name extends Method> = Decoded<(typeof METHODS)[Name][1]>;

/** The range of all keys. */
export const EVERY_KEY = { key: Buffer.of(0), rangeEnd: Buffer.of(0) };

export function encode(name: string, message: object): Uint8Array {
  const type = root.lookupType(name);
  return type.encode(type.fromObject(message)).finish();
}

/** Throws if the bytes are no such message. */
export function decode<Name extends DecodedName>(name: Name, encoded: Buffer): Decoded<Name> {
  const type = root.lookupType(name);
  return DECODED[name].parse(
    type.toObject(type.decode(encoded), { longs: String, defaults: true }),
  ) as Decoded<Name>;
}
