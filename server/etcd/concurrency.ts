/**
 * The `Lock` and `Election` services. They use the same keys as etcd's client-side recipes: each
 * contender has a key below the name, attached to its lease. The one whose key was created first
 * holds the lock, or leads.
 */

import { bytesOfKey } from '../../api/byte-keys.js';
import { ServiceError, type ListResult, type StoredEntry, type WatchQuery } from '../service/service.js';
import { bufferOf, keyOf } from './keys.js';
import { keyValueOf, revisionOfWrite, versionOf } from './kv/entries.js';
import { runTxn } from './kv/txn.js';
import type { Call } from './protocol/call.js';
import { decode, encode } from './protocol/codec.js';
import { ENUMS, type Message, type Received } from './protocol/messages.js';
import type { Handlers } from './protocol/methods.js';
import { EtcdError } from './protocol/status.js';

/** For the lease that a call without one gets, as in etcd. Nobody keeps it alive. */
const LEASE_TTL_MS = 60_000;
const CONTENDERS_MAX = 10_000;
const BYTES_MAX = 16 * 1024 * 1024;

export const concurrencyHandlers: Handlers = {
  async 'v3lockpb.Lock/Lock'({ name, lease }, call) {
    const { key, revision } = await acquire(call, keyOf(name), lease, Buffer.alloc(0));
    return { header: { revision }, key: bytesOfKey(key) };
  },
  async 'v3lockpb.Lock/Unlock'({ key }, { service }) {
    const deleted = await service.write({ op: 'delete', key: keyOf(key) });
    return { header: { revision: revisionOfWrite(deleted) } };
  },
  async 'v3electionpb.Election/Campaign'({ name, lease: given, value }, call) {
    const acquired = await acquire(call, keyOf(name), given, bufferOf(value));
    const { key, lease, etcdCreateRevision: rev, revision } = acquired;
    return { header: { revision }, leader: { name, key: bytesOfKey(key), rev, lease } };
  },
  async 'v3electionpb.Election/Proclaim'({ leader, value }, call) {
    const { succeeded, revision } = await changeAsLeader(call, leader, (key) => {
      return { request_put: { key, value, ignore_lease: true } };
    });
    if (!succeeded) throw new EtcdError('UNKNOWN', 'election: not leader');
    return { header: { revision } };
  },
  /** Also succeeds if the caller is not the leader. */
  async 'v3electionpb.Election/Resign'({ leader }, call) {
    const { revision } = await changeAsLeader(call, leader, (key) => {
      return { request_delete_range: { key } };
    });
    return { header: { revision } };
  },
  async 'v3electionpb.Election/Leader'({ name }, call) {
    const { entries, etcdRevision } = await contendersOf(call, keyOf(name));
    const [first] = entries;
    if (first === undefined) throw new EtcdError('UNKNOWN', 'election: no leader');
    return { header: { revision: etcdRevision }, kv: keyValueOf(first) };
  },
  async 'v3electionpb.Election/Observe'(requests, send, call) {
    for await (const request of requests) {
      const name = keyOf(request.name);
      while (!call.signal.aborted) {
        const { entries, revision, etcdRevision } = await contendersOf(call, name);
        const [first] = entries;
        if (first !== undefined) await send({ header: { revision: etcdRevision }, kv: keyValueOf(first) });
        await untilChanged(call, first === undefined ? { prefix: `${name}/` } : { key: first.key }, revision);
      }
    }
  },
};

/** Resolves once the caller is first in line. Deletes its key if it disconnects before. */
async function acquire(call: Call, name: string, given: number, value: Buffer) {
  const { service } = call;
  const lease = given === 0 ? (await service.grantLease(LEASE_TTL_MS)).id : given;
  const key = `${name}/${lease.toString(16)}`;
  // Written even if the key exists: a client that retries keeps its position, and the new revision
  // stops the earlier call from deleting the key.
  const written = await service.write({ op: 'set', key, value, lease });
  try {
    return { ...(await untilFirst(call, name, key)), key, lease };
  } catch (error) {
    const ifRevision = written.status === 'set' ? written.revision : 0;
    // If the cleanup fails, the key expires with its lease.
    await (given === 0 ? service.revokeLease(lease) : service.write({ op: 'delete', key, ifRevision })).catch(
      () => undefined,
    );
    throw error;
  }
}

/** Resolves with the current revision, and the one that created the key. */
async function untilFirst(call: Call, name: string, key: string) {
  for (;;) {
    const { entries, revision, etcdRevision } = await contendersOf(call, name);
    const position = entries.findIndex((entry) => entry.key === key);
    const [own, before] = [entries[position], entries[position - 1]];
    if (own === undefined) throw new EtcdError('UNKNOWN', 'concurrency: session is expired');
    if (call.signal.aborted) throw cancelledError();
    if (before === undefined)
      return { etcdCreateRevision: versionOf(own).etcdCreateRevision, revision: etcdRevision };
    // Each contender waits only for its predecessor, so that a release wakes a single call.
    await untilChanged(call, { key: before.key }, revision);
  }
}

/** The keys of all contenders, in the order of their creation. */
async function contendersOf({ service }: Call, name: string): Promise<ListResult> {
  const found = await service.list(
    {
      prefix: `${name}/`,
      limit: CONTENDERS_MAX,
      bytesMax: BYTES_MAX,
      reverse: false,
      keysOnly: false,
      // A client that can't see all contenders could take a lock that another one holds.
      requiresFullAccess: true,
    },
    'linearizable',
  );
  if (found.more)
    throw new EtcdError(
      'RESOURCE_EXHAUSTED',
      `quorumkv: more than ${CONTENDERS_MAX} keys, or ${BYTES_MAX} bytes, begin with ${name}/`,
    );
  const createdAt = (entry: StoredEntry): number => versionOf(entry).etcdCreateRevision;
  return { ...found, entries: found.entries.toSorted((one, other) => createdAt(one) - createdAt(other)) };
}

/** Resolves at a change after `revision`, or if there may have been one. */
async function untilChanged({ service, signal }: Call, query: WatchQuery, revision: number): Promise<void> {
  const items = await service.watch(query, { after: revision, n: 0 }, signal).catch((error: unknown) => {
    if (error instanceof ServiceError && error.code === 'revision-compacted') return undefined;
    throw error;
  });
  if (items === undefined) return;
  for await (const item of items) {
    if (signal.aborted) break;
    if (item.type === 'event') return;
    if (item.type !== 'cut-off') continue;
    if (item.why === 'revision-compacted') return;
    throw new ServiceError(item.why, 'this node can no longer report changes');
  }
  throw cancelledError();
}

function cancelledError(): EtcdError {
  return new EtcdError('CANCELLED', 'quorumkv: the client has disconnected, or its rights have changed');
}

/** Applies the change only if the key is still the one with which the leader was elected. */
async function changeAsLeader(
  { service }: Call,
  leader: Received<'LeaderKey'> | null,
  changeOf: (key: Uint8Array) => Message<'RequestOp'>,
): ReturnType<typeof runTxn> {
  if (leader === null) throw new EtcdError('UNKNOWN', '"leader" field must be provided');
  const { key, rev } = leader;
  const compare = [{ key, target: ENUMS.CompareTarget.CREATE, create_revision: rev }];
  const request = decode('TxnRequest', encode('TxnRequest', { compare, success: [changeOf(key)] }));
  return runTxn(service, request as Received<'TxnRequest'>);
}
