/** The table of store commands that don't consist of operations. `command.ts` has their types. */

import { BOOLEAN, INTEGER, KEY, LEASE_ID, TTL_MS, UINT32, list, rest, struct } from '../codec/fields.js';
import type { LeaseId } from '../codec/integers.js';
import { chainToHex } from '../hash-chain.js';
import { compactHistory } from '../history.js';
import {
  LEASE_COUNT_ROW,
  grantLease,
  leaseKeysRow,
  leaseRow,
  renewLease,
  formatOfLease,
} from '../keys/leases.js';
import { applyQuota } from '../keys/quotas.js';
import { applyPurge } from '../large-entries/purge.js';
import { setWallClock } from '../layout/corrections.js';
import { REVISION_ROW } from '../layout/etcd-revision.js';
import { COMPACTED_ROW } from '../layout/floor.js';
import { SESSION_COUNT_ROW, sessionRow } from '../layout/session-rows.js';
import { trimHistory } from '../older-formats/history.js';
import { ARCHIVE_ROW, type Row } from '../rows.js';
import { closeSession, expireSessions, openSession } from '../sessions.js';
import { FIRST_FORMAT } from '../state-format.js';
import { AUTH, applyAuth, authRow } from './auth-rows.js';
import { CHAIN, CHECK, UPGRADE, WALL_CLOCK } from './bodies.js';
import {
  EXPIRE_KEYS_MAX,
  RENEWALS_MAX,
  TRIM_REVISIONS_MAX,
  type StoreCommand,
  type LockCommand,
  type UnlockCommand,
  type LockResult,
  type UnlockResult,
  type StoreResult,
} from './command.js';
import { always, type UpdateDefinition, type CommandDefinition } from './definition.js';
import { LOCK, LOCK_TRAITS, UNLOCK, applyLock, applyUnlock, planHandovers, planLock } from './locks.js';
import { endLeaseWithKeys, expireKeys, measurePrefix } from './removals.js';
import { applyUpgrade } from './upgrade.js';
import { eraseKept, removeKeepRule, setKeepRule, trimKept } from './kept.js';

type Definitions = {
  readonly [C in StoreCommand as C['op']]: C extends LockCommand | UnlockCommand
    ? UpdateDefinition<C, C extends LockCommand ? LockResult : UnlockResult>
    : CommandDefinition<C, StoreResult>;
};

export const keyOf = ({ key }: { readonly key: string }): string => key;
const leaseRows = (id: LeaseId): Row[] => [leaseRow(id), leaseKeysRow(id)];
const formatOfLeaseId = ({ id }: { readonly id: LeaseId }): number => formatOfLease(id);

export const STORE_COMMANDS: Definitions = {
  register: {
    code: 3,
    feature: 'base',
    codec: struct({ ttlMs: INTEGER, sessionsMax: INTEGER }),
    rows: () => [SESSION_COUNT_ROW],
    apply: (workingSet, { ttlMs, sessionsMax }) => openSession(workingSet, ttlMs, sessionsMax),
  },
  'close-session': {
    code: 32,
    feature: 'closeSession',
    codec: struct({ clientId: INTEGER }),
    rows: ({ clientId }) => [SESSION_COUNT_ROW, sessionRow(clientId)],
    apply: (workingSet, { clientId }) => closeSession(workingSet, clientId),
  },
  'close-sessions': {
    code: 34,
    feature: 'closeSessions',
    codec: struct({ clientIds: rest(INTEGER) }),
    rows: ({ clientIds }) => [SESSION_COUNT_ROW, ...clientIds.map(sessionRow)],
    apply: (workingSet, { clientIds }) => ({
      status: 'expired',
      count: clientIds.reduce((sum, id) => sum + closeSession(workingSet, id).count, 0),
    }),
  },
  'expire-sessions': {
    code: 4,
    feature: 'base',
    codec: struct({ clientIds: rest(INTEGER) }),
    rows: ({ clientIds }) => [SESSION_COUNT_ROW, ...clientIds.map(sessionRow)],
    apply: (workingSet, { clientIds }) => expireSessions(workingSet, clientIds),
  },
  'expire-keys': {
    code: 5,
    feature: 'base',
    codec: struct({ keys: rest(CHECK, EXPIRE_KEYS_MAX) }),
    keys: ({ keys }) => keys.map(keyOf),
    apply: expireKeys,
  },
  purge: {
    code: 41,
    feature: 'pendingDeletes',
    codec: struct({ revision: INTEGER, rowsMax: UINT32 }),
    isAlone: always,
    apply: applyPurge,
  },
  lock: {
    ...LOCK_TRAITS,
    code: 60,
    feature: 'lockQueues',
    codec: LOCK,
    branches: (lock, known) => [planLock(lock, known)],
    apply: applyLock,
  },
  unlock: {
    ...LOCK_TRAITS,
    code: 61,
    feature: 'lockQueues',
    codec: UNLOCK,
    branches: (unlock) => [planHandovers(unlock)],
    apply: applyUnlock,
  },
  'grant-lease': {
    code: 15,
    feature: 'leases',
    formatOfOptions: formatOfLeaseId,
    codec: struct({ id: LEASE_ID, ttlMs: TTL_MS }),
    rows: ({ id }) => [LEASE_COUNT_ROW, leaseRow(id)],
    apply: (workingSet, { id, ttlMs }) => grantLease(workingSet, id, ttlMs),
  },
  'keep-alive': {
    code: 16,
    feature: 'leases',
    formatOfOptions: formatOfLeaseId,
    codec: struct({ id: LEASE_ID }),
    rows: ({ id }) => [leaseRow(id)],
    apply(workingSet, renewal) {
      const ttlMs = renewLease(workingSet, renewal);
      return ttlMs === 0 ? { status: 'no-lease' } : { status: 'kept-alive', ttlMs };
    },
  },
  'renew-leases': {
    code: 30,
    feature: 'leaseRenewals',
    codec: struct({ renewals: rest(struct({ id: LEASE_ID, ttlLeftMs: [1, TTL_MS] }), RENEWALS_MAX) }),
    rows: ({ renewals }) => renewals.map(({ id }) => leaseRow(id)),
    apply: (workingSet, { renewals }) => ({
      status: 'renewed',
      ttlsMs: renewals.map((one) => renewLease(workingSet, one)),
    }),
  },
  'end-lease': {
    code: 17,
    feature: 'leases',
    formatOfOptions: formatOfLeaseId,
    codec: struct({ id: LEASE_ID, isExpired: BOOLEAN }),
    rows: ({ id }) => [LEASE_COUNT_ROW, ...leaseRows(id)],
    isAlone: always,
    apply: (workingSet, { id, isExpired }) => endLeaseWithKeys(workingSet, id, isExpired),
  },
  auth: {
    code: 20,
    feature: 'auth',
    codec: AUTH,
    rows: (command) => [authRow(command)],
    apply: applyAuth,
  },
  quota: {
    code: 21,
    feature: 'quotas',
    codec: struct({ keysMax: INTEGER, bytesMax: INTEGER, prefix: KEY }),
    isAlone: always,
    *apply(workingSet, command) {
      return applyQuota(workingSet, command, yield* measurePrefix(workingSet, command.prefix));
    },
  },
  'set-keep-rule': {
    code: 70,
    feature: 'keptChanges',
    codec: struct({ changesMax: [1, UINT32], bytesMax: [2, INTEGER], prefix: KEY }),
    apply: setKeepRule,
  },
  'remove-keep-rule': {
    code: 71,
    feature: 'keptChanges',
    codec: struct({ prefix: KEY }),
    apply: (workingSet, { prefix }) => removeKeepRule(workingSet, prefix),
  },
  'erase-kept': {
    code: 72,
    feature: 'keptChanges',
    codec: struct({ key: KEY }),
    keys: ({ key }) => [key],
    inspects: ({ key }) => [{ key }],
    apply: (workingSet, { key }) => eraseKept(workingSet, key),
  },
  'trim-kept': {
    code: 73,
    feature: 'keptChanges',
    codec: struct({ changesMax: UINT32 }),
    isAlone: always,
    apply: (workingSet, { changesMax }) => trimKept(workingSet, changesMax),
  },
  compact: {
    code: 24,
    feature: 'versionRows',
    codec: struct({ etcdRevision: INTEGER }),
    rows: () => [COMPACTED_ROW],
    apply: (workingSet, { etcdRevision }) => ({
      status: 'compacted',
      isRaised: compactHistory(workingSet, etcdRevision),
    }),
  },
  'trim-history': {
    code: 13,
    feature: 'base',
    codec: struct({
      bytes: INTEGER,
      revisions: list(INTEGER, TRIM_REVISIONS_MAX),
      values: rest(struct({ changeIndex: UINT32, revision: INTEGER, key: KEY })),
    }),
    keys: ({ values }) => values.map(keyOf),
    apply: (workingSet, command) => ({
      status: 'expired',
      count: trimHistory(workingSet, command),
    }),
  },
  'keep-previous': {
    code: 23,
    feature: 'previousValues',
    codec: struct({}),
    isAlone: always,
    apply(workingSet) {
      workingSet.keepPrevious();
      return { status: 'upgraded', format: workingSet.format };
    },
  },
  upgrade: {
    code: 14,
    feature: 'upgrade',
    codec: UPGRADE,
    rows: () => [REVISION_ROW],
    isAlone: always,
    apply: applyUpgrade,
  },
  'wall-clock': {
    code: 25,
    feature: 'wallClock',
    formatOfOptions: ({ doubtMs }) => FIRST_FORMAT[doubtMs === undefined ? 'wallClock' : 'corrections'],
    codec: WALL_CLOCK,
    apply(workingSet, command) {
      setWallClock(workingSet, command);
      return { status: 'clock-set' };
    },
  },
  'record-archive': {
    code: 40,
    feature: 'archiveRecord',
    codec: struct({ id: KEY }),
    apply(workingSet, { id }) {
      // Left out of the hash chain, so that a cluster with no other writes still counts as unused.
      workingSet.putUnchained(ARCHIVE_ROW, Buffer.from(id));
      return { status: 'upgraded', format: workingSet.format };
    },
  },
  mark: {
    code: 9,
    feature: 'base',
    codec: struct({}),
    apply: (workingSet) => ({ status: 'marked', chain: chainToHex(workingSet.chain) }),
  },
  attest: {
    code: 10,
    feature: 'base',
    codec: struct({ index: INTEGER, chain: CHAIN, node: KEY }),
    apply: (_set, { node, index, chain }) => ({ status: 'attested', node, index, chain }),
  },
};
