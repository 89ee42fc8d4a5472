/** Every command of the table. A new one does not compile until it is here. */

import { EXPIRE_KEYS_MAX, type LockCommand } from '../../../state-machine/kv/commands/command.js';
import type { KeepLimits } from '../../../state-machine/kv/commands/kept.js';
import type { Command } from '../../../state-machine/command.js';
import { NUMBER_TARGETS, OPERATORS, type Compare } from '../../../state-machine/kv/operations/compares.js';
import type { Branches, CompareTxnCommand } from '../../../state-machine/compare-txn.js';
import { etcdRevisionOf } from '../../../state-machine/kv/layout/etcd-revision.js';
import type { KeyOp } from '../../../state-machine/operation.js';
import type { ClaimCommand, SettleCommand } from '../../../state-machine/queues/command.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import type { Draw } from './draw.js';
import { OPERATIONS, drawAction, drawDelete, drawJob, drawKeys, drawSet } from './operations.js';
import { drawKey, drawPrefix } from './plain-writes.js';

function drawCompare(draw: Draw): Compare {
  const head = { ...drawKeys(draw), operator: draw.pick(OPERATORS) };
  return draw.chance(0.3)
    ? { ...head, target: 'value', operand: draw.value() }
    : { ...head, target: draw.pick([...NUMBER_TARGETS, 'count'] as const), operand: draw.revision() };
}

function drawBranches(draw: Draw): Branches {
  const drawPart = () =>
    draw.chance(0.1) ? ({ op: 'txn', ...drawBranches(draw) } as const) : draw.variant<KeyOp>(OPERATIONS);
  return {
    compares: draw.many(2, () => drawCompare(draw), 0),
    then: draw.many(3, drawPart),
    else: draw.many(2, drawPart, 0),
  };
}

const drawLock = (draw: Draw) => ({ key: draw.of('a/lock', drawKey(draw)), id: draw.of('x', 'y', 'z') });

const COMMANDS: { readonly [C in Command as C['op']]: (draw: Draw) => Omit<C, 'op'> } = {
  set: drawSet,
  delete: drawDelete,
  increment: OPERATIONS.increment,
  expire: OPERATIONS.expire,
  txn: (draw) => ({
    checks: draw.chance(0.1) ? [{ key: drawKey(draw), revision: draw.revision() }] : [],
    ops: draw.many(4, () => draw.variant<KeyOp>(OPERATIONS)),
  }),
  'compare-txn': (draw) => ({
    ...drawBranches(draw),
    ...draw.options<Omit<CompareTxnCommand, 'session'>>({ skipsExpired: draw.yes }),
  }),
  'delete-prefix': (draw) => ({ prefix: drawPrefix(draw) }),
  lock: (draw) => ({
    ...drawLock(draw),
    ttlMs: draw.duration(),
    ...draw.options<Omit<LockCommand, 'session'>>({ permits: () => 2, holder: draw.label, wait: draw.yes }),
  }),
  unlock: (draw) => ({ ...drawLock(draw), ...(draw.uses('permits') && { permits: 2 }) }),

  enqueue: (draw) => ({ key: draw.queue(), jobs: draw.many(3, () => drawJob(draw)) }),
  claim: (draw) => ({
    key: draw.queue(),
    limit: draw.of(1, 2, 10),
    ttlMs: draw.duration(),
    ...draw.options<Omit<ClaimCommand, 'session'>>({
      worker: draw.label,
      busy: draw.yes,
      passSuspects: draw.yes,
    }),
  }),
  settle: (draw, key = draw.queue()) => ({
    key,
    jobs: draw.many(3, () => drawAction(draw, key)),
    ...draw.options<Omit<SettleCommand, 'session'>>({ isFull: draw.yes }),
  }),
  drain: (draw) => ({ queue: draw.queue(), delayed: draw.chance(0.5) }),
  'follow-links': () => ({}),
  'convert-jobs': (draw) => ({ key: draw.queue() }),

  register: (draw) => ({ ttlMs: draw.duration(), sessionsMax: 5 }),
  'close-session': (draw) => ({ clientId: draw.revision() }),
  'close-sessions': (draw) => ({ clientIds: draw.many(3, draw.revision) }),
  'expire-sessions': (draw) => ({ clientIds: [...new Set(draw.many(3, draw.revision))] }),
  'grant-lease': (draw) => ({ id: draw.lease(), ttlMs: draw.duration() }),
  'keep-alive': (draw) => ({ id: draw.lease() }),
  'renew-leases': (draw) => ({
    renewals: draw.many(2, () => ({ id: draw.lease(), ttlLeftMs: draw.duration() })),
  }),
  'end-lease': (draw) => ({ id: draw.lease(), isExpired: draw.chance(0.5) }),
  'expire-keys': (draw) => ({
    keys: draw.shuffled(draw.state.keys().filter(() => draw.chance(0.8))).slice(0, EXPIRE_KEYS_MAX),
  }),
  purge: (draw) => ({
    revision: draw.pick([...draw.state.pendingDeletes, { revision: 1 }]).revision,
    rowsMax: draw.of(1, 3, 500),
  }),
  quota: (draw) => ({
    prefix: drawPrefix(draw),
    keysMax: draw.of(0, 3, 10),
    bytesMax: draw.of(0, 500, 8000),
  }),
  'set-keep-rule': (draw) => ({
    prefix: draw.of('a', 'b', drawPrefix(draw)),
    ...draw.options<KeepLimits>({ changesMax: () => draw.of(1, 3), bytesMax: () => draw.of(1024, 8000) }),
  }),
  'remove-keep-rule': (draw) => ({ prefix: draw.of('a', 'b', drawPrefix(draw)) }),
  'erase-kept': (draw) => ({ key: drawKey(draw) }),
  'trim-kept': (draw) => ({ changesMax: draw.of(1, 3, 200) }),
  auth: (draw) => ({
    kind: draw.of('user', 'role', 'setting'),
    name: draw.label(),
    ifRevision: draw.of(0, draw.revision()),
    ...(draw.chance(0.7) && { record: draw.value() }),
  }),

  upgrade: (draw) => ({ format: draw.integer(draw.state.format, STATE_FORMAT), wallClockOffsetMs: 0 }),
  'wall-clock': (draw) => ({
    offsetMs: 1.7e12 + draw.of(0, 100, 100_000),
    ...(draw.uses('doubtMs') && {
      doubtMs: draw.of(0, 100_000),
      ...(draw.uses('behindMs') && { behindMs: 100_000 }),
    }),
  }),
  compact: (draw) => ({ etcdRevision: etcdRevisionOf({ revision: draw.revision(), commandIndex: 0 }) }),
  'trim-history': (draw) => ({ revisions: [draw.revision()], bytes: 0, values: [] }),
  'keep-previous': () => ({}),
  'record-archive': (draw) => ({ id: draw.label() }),
  mark: () => ({}),
  attest: (draw) => ({ node: 'n1', index: draw.revision(), chain: '0'.repeat(16) }),
};

const FREQUENT = ['set', 'txn', 'compare-txn', 'enqueue', 'claim', 'settle', 'expire-keys'] as const;

export function drawCommand(draw: Draw, op = chooseOp(draw)): Command {
  // Among other operations, one of which is refused, too few calls would take effect.
  if (op === 'txn' && draw.uses('lone call')) return { op, checks: [], ops: [OPERATIONS.call(draw)] };
  return { ...COMMANDS[op](draw), op } as Command;
}

/** Most other commands name the keys of queues, whose changes no rule keeps. */
export function drawEdit(draw: Draw): Command {
  if (draw.state.keepRules.length === 0 || draw.chance(0.1))
    return drawCommand(draw, draw.of('set-keep-rule', 'set-keep-rule', 'trim-kept', 'remove-keep-rule'));
  const key = draw.of('a/paid', 'a/x', 'b/x');
  if (draw.chance(0.3)) return { op: draw.of('delete', 'delete', 'erase-kept'), key };
  return { op: 'set', key, value: draw.value(), ...draw.of({}, { ttlMs: draw.duration() }, { lease: 1 }) };
}

function chooseOp(draw: Draw): Command['op'] {
  return draw.chance(0.7) ? draw.pick(FREQUENT) : draw.choose(Object.keys(COMMANDS) as Command['op'][]);
}
