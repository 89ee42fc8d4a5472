import test from 'ava';
import { encodeCommand } from '../../../../state-machine/codec/commands.js';
import { commandsOf } from '../../../../state-machine/codec/batch.js';
import type { ProposeResult, Refusal } from '../../../../raft/raft.js';
import { APPENDED_BYTES_MAX, Proposals } from '../../../../server/node/proposals/proposals.js';
import type { ProposalOutcome } from '../../../../server/node/proposals/waiters.js';

const result = { status: 'set', revision: 8 } as const;

/** On a core that takes everything, unless `refusal` says otherwise. */
function harness(max = 100): {
  proposals: Proposals;
  add: (...keys: readonly string[]) => ProposalOutcome[];
  /** The keys of each entry that was appended. */
  appended: string[][];
  core: { refusal: Refusal | undefined; bytesMax: number };
  clock: { nowMs: number };
  /** How long those that were appended together had waited, in the mean. */
  waitedMs: number[];
  settled: () => Promise<void>;
} {
  const appended: string[][] = [];
  const core = { refusal: undefined as Refusal | undefined, bytesMax: Infinity };
  const clock = { nowMs: 0 };
  const waitedMs: number[] = [];
  const proposals = new Proposals({
    core: {
      refusal: (bytes?: number) => core.refusal ?? ((bytes ?? 0) >= core.bytesMax ? 'overloaded' : undefined),
      propose(commands): ProposeResult {
        const firstIndex = 8 + appended.length;
        for (const data of commands)
          appended.push(commandsOf(data).map((command) => ('key' in command ? command.key : command.op)));
        return { term: 2, firstIndex };
      },
    },
    clock: { nowMs: () => clock.nowMs, after: () => () => undefined },
    logTimeMs: () => 5,
    prepareAppend: () => true,
    max,
    stages: {
      proposed: (_index, waited) => void waitedMs.push(waited),
      sent: () => undefined,
      durable: () => undefined,
      committed: () => undefined,
      applied: () => undefined,
    },
  });
  const set = (key: string): Buffer => encodeCommand({ op: 'set', key, value: Buffer.alloc(100) });
  return {
    proposals,
    appended,
    core,
    clock,
    waitedMs,
    add(...keys) {
      const outcomes: ProposalOutcome[] = [];
      for (const key of keys)
        proposals.add(set(key), (outcome) => void outcomes.push(outcome), {
          keys: [key],
          queueUse: undefined,
        });
      return outcomes;
    },
    settled: () => new Promise((resolve) => setImmediate(resolve)),
  };
}

/** Until no further turn is wanted; how many there were. */
function turns(proposals: Proposals): number {
  for (let count = 1; ; count += 1) {
    if (count > 100) throw new Error('turns are wanted for ever');
    if (!proposals.proposeBatch(true)) return count;
  }
}

test('a large batch is appended at once', async (t) => {
  const { proposals, add, settled } = harness(200);
  add('first');
  await settled();
  add(...Array.from({ length: 126 }, (_, at) => `k${at}`));
  t.true(proposals.proposeBatch(true), 'a few more are worth a wait');
  add('last');
  t.false(proposals.proposeBatch(true));
  t.is(proposals.appended.added, 128);
});

test('a single command is appended at once', (t) => {
  const { proposals, add, appended } = harness();
  add('a');
  t.is(turns(proposals), 1);
  t.deepEqual(appended, [['a']]);
});

test('the commands of a lone request are appended at once, but not while others are undecided', async (t) => {
  const { proposals, add, appended, settled } = harness();
  add('a', 'b');
  await settled();
  t.is(turns(proposals), 1);
  t.deepEqual(appended, [['a', 'b']]);
  add('c', 'd');
  t.true(turns(proposals) > 1);
});

test('with several requests, a few turns pass in which more may join', async (t) => {
  const { proposals, add, appended, settled } = harness();
  add('a');
  await settled();
  add('b');
  t.true(proposals.proposeBatch(true));
  add('c');
  t.true(turns(proposals) > 1);
  t.deepEqual(appended, [['a', 'b', 'c']]);
});

test('nothing is appended while the disk writes, however long that takes', (t) => {
  const { proposals, add, appended } = harness();
  add('a', 'b');
  for (let turn = 0; turn < 50; turn += 1) t.false(proposals.proposeBatch(false));
  t.deepEqual(appended, []);
  turns(proposals);
  t.deepEqual(appended, [['a', 'b']]);
});

test('the average waiting time of commands is reported', (t) => {
  const { proposals, add, clock, waitedMs } = harness();
  add('a');
  clock.nowMs = 10;
  add('b');
  clock.nowMs = 20;
  turns(proposals);
  add('c');
  clock.nowMs = 24;
  turns(proposals);
  t.deepEqual(waitedMs, [15, 4]);
});

test('if the node no longer leads, all queued commands are refused, even while the disk writes', async (t) => {
  const { proposals, add, appended, core, settled } = harness();
  const outcomes = add('a', 'b');
  core.refusal = 'not-leader';
  t.false(proposals.proposeBatch(false));
  await settled();
  const refused = { status: 'refused', why: 'not-leader' } as const;
  t.deepEqual(outcomes, [refused, refused]);
  t.deepEqual(appended, []);
  t.is(proposals.size, 0);
});

test('pending commands are limited in number and in bytes, and counted until they are decided', async (t) => {
  const few = harness(2);
  const outcomes = few.add('a', 'b', 'c');
  turns(few.proposals);
  const later = few.add('d');
  await few.settled();
  const refused = { status: 'refused', why: 'overloaded' } as const;
  t.deepEqual([...outcomes, ...later], [refused, refused]);
  t.is(few.proposals.size, 2);
  few.proposals.appended.applied(8, 2, [result, result]);
  t.is(few.proposals.size, 0);

  const small = harness();
  small.core.bytesMax = 150;
  const large = small.add('a', 'b', 'c', 'd');
  await small.settled();
  t.deepEqual(large, [refused, refused]);
});

test('after a stop, commands in the log are undecided, and others refused', async (t) => {
  const { proposals, add, settled } = harness();
  const inLog = add('a');
  turns(proposals);
  const gathered = add('b');
  proposals.abandon();
  await settled();
  t.deepEqual(inLog, [{ status: 'unresolved' }]);
  t.deepEqual(gathered, [{ status: 'refused', why: 'stopping' }]);
});

test('waiting for all decisions appends the queued commands', async (t) => {
  const { proposals, add, appended, settled } = harness();
  add('a', 'b');
  let isEmpty = false;
  void proposals.whenEmpty(1000).then(() => (isEmpty = true));
  t.deepEqual(appended, [['a', 'b']]);
  await settled();
  t.false(isEmpty);
  proposals.appended.applied(8, 2, [result, result]);
  await settled();
  t.true(isEmpty);
});

test('a limited number of bytes is appended at a time, and the rest waits for the disk again', async (t) => {
  const { proposals, add, appended, core, settled } = harness();
  const value = Buffer.alloc(APPENDED_BYTES_MAX / 2);
  for (const key of ['a', 'b', 'c', 'd', 'e'])
    proposals.add(encodeCommand({ op: 'set', key, value }), () => undefined);
  const last = add('f');
  turns(proposals);
  t.deepEqual(appended, [['a'], ['b']]);
  t.is(proposals.size, 6);
  t.false(proposals.proposeBatch(false));
  turns(proposals);
  t.deepEqual(appended, [['a'], ['b'], ['c'], ['d']]);
  core.refusal = 'not-leader';
  proposals.proposeBatch(true);
  await settled();
  t.deepEqual(last, [{ status: 'refused', why: 'not-leader' }]);
  t.is(proposals.size, 4);
});

test('at the end, all queued commands are appended, however many', (t) => {
  const { proposals, appended } = harness();
  const value = Buffer.alloc(APPENDED_BYTES_MAX);
  for (const key of ['a', 'b', 'c']) proposals.add(encodeCommand({ op: 'set', key, value }), () => undefined);
  void proposals.whenEmpty(1000);
  t.deepEqual(appended, [['a'], ['b'], ['c']]);
});
