import test from 'ava';
import { encodeCommand, readStamp } from '../../../../state-machine/codec/commands.js';
import type { Command } from '../../../../state-machine/command.js';
import { findFootprint } from '../../../../state-machine/codec/batch-keys.js';
import type { KeyOp } from '../../../../state-machine/operation.js';
import { FIRST_FORMAT, STATE_FORMAT } from '../../../../state-machine/kv/state-format.js';
import { commandsOf } from '../../../../state-machine/codec/batch.js';
import {
  BATCH_BYTES_MAX,
  BATCH_WRITES_MAX,
  entriesOf,
  type Proposal,
} from '../../../../server/node/proposals/proposal-batching.js';
import type { ProposalOutcome } from '../../../../server/node/proposals/waiters.js';

const set = (key: string, bytes = 1) => ({ op: 'set', key, value: Buffer.alloc(bytes) }) as const;
const proposalOf = (command: Command): Proposal => ({
  command: encodeCommand(command),
  footprint: findFootprint(command, STATE_FORMAT),
  settle: () => undefined,
});

function keysOf(...commands: readonly Command[]): string[][] {
  return entriesOf(commands.map(proposalOf), 5).map(({ data }) =>
    commandsOf(data).map((command) => ('key' in command ? command.key : command.op)),
  );
}

test('commands that are proposed together become one entry with one stamp', (t) => {
  const outcomes: ProposalOutcome[] = [];
  const proposals = [set('a'), { op: 'delete', key: 'b' } as const, set('c')].map(proposalOf);
  const second = { ...proposals[1]!, settle: (outcome: ProposalOutcome) => void outcomes.push(outcome) };
  const [entry, ...more] = entriesOf(proposals.with(1, second), 5);
  t.deepEqual(more, []);
  t.is(readStamp(entry!.data), 5);
  t.is(entry!.settles.length, 3);
  entry!.settles[1]!({ status: 'overwritten' });
  t.deepEqual(outcomes, [{ status: 'overwritten' }]);
  t.deepEqual(entriesOf([], 5), []);
});

test('an entry contains each key once, in order', (t) => {
  t.deepEqual(keysOf(set('a'), set('b'), set('a'), set('c'), set('a')), [['a', 'b'], ['a', 'c'], ['a']]);
});

test('commands other than writes of a key have their own entry', (t) => {
  const prefix = { op: 'delete-prefix', prefix: 'a' } as const;
  const keys = keysOf(set('a'), prefix, prefix, set('b'), set('c'), { op: 'mark' });
  t.deepEqual(keys, [['a'], ['delete-prefix'], ['delete-prefix'], ['b', 'c'], ['mark']]);
});

test('commands on different locks share an entry, but not those on a semaphore', (t) => {
  const lock = (key: string) => ({ op: 'lock', key, id: 'id', holder: '', ttlMs: 100 }) as const;
  const unlock = (key: string): Command => ({ op: 'unlock', key, id: 'id' });
  const commands = [lock('ä'), unlock('b'), set('ä'), lock('b'), unlock('b'), { ...lock('s'), permits: 1 }];
  t.deepEqual(keysOf(...commands, lock('c')), [['ä', 'b'], ['ä', 'b'], ['b'], ['s'], ['c']]);
});

const txn = (...ops: KeyOp[]) => ({ op: 'txn', checks: [], ops }) as const;
const increment = (key: string) => ({ op: 'increment', key, by: 1 }) as const;
const complete = (id: string): KeyOp => ({ op: 'complete', key: 'queues/q/', id, claim: 1 });

test('transactions and increments share an entry, once every node can read that', (t) => {
  const commands = [txn(set('a'), complete('1')), txn(increment('b'), complete('2')), increment('c')];
  t.deepEqual(keysOf(...commands, set('d')), [['txn', 'txn', 'c', 'd']]);
  for (const command of commands) t.is(findFootprint(command, FIRST_FORMAT.batchedTxns - 1), undefined);
});

test('commands share no entry where a revision would be ambiguous, or the work unbounded', (t) => {
  const pairs: Record<string, [Command, Command]> = {
    'one counter': [increment('a'), increment('a')],
    'one key': [txn(set('a'), set('b')), txn(set('b'))],
    'one key in UTF-8': [set('\ud800'), set('\ud801')],
    'a checked key': [{ ...txn(set('a')), checks: [{ key: 'b', revision: 0 }] }, set('b')],
    'one job': [txn(complete('1')), txn(complete('1'))],
    'a job and its queue': [txn(complete('1')), set('queues/q/')],
    'a job and a key of its queue': [txn(complete('1')), txn(set('queues/q/results/1'))],
    'a message': [txn(set('a'), { op: 'delete', key: 'a' }), set('b')],
    'a range': [txn({ op: 'delete', start: 'x' }), set('b')],
    'a read': [txn({ op: 'get', key: 'a' }), set('b')],
    'a copy': [txn({ op: 'expire', key: 'a' }), set('b')],
  };
  for (const [what, pair] of Object.entries(pairs))
    for (const commands of [pair, pair.toReversed()]) t.is(keysOf(...commands).length, 2, what);
});

test('an entry is limited in writes and bytes, except for a single large write', (t) => {
  const many = Array.from({ length: BATCH_WRITES_MAX + 1 }, (_, at) => set(`k${at}`));
  t.deepEqual(
    keysOf(...many).map(({ length }) => length),
    [BATCH_WRITES_MAX, 1],
  );
  const half = Math.ceil(BATCH_BYTES_MAX / 2);
  const large = [set('a', half), set('b', half), set('c', 2 * BATCH_BYTES_MAX), set('d')];
  t.deepEqual(keysOf(...large), [['a'], ['b'], ['c'], ['d']]);
});

test('the bytes of a command that is proposed again do not change', (t) => {
  const proposal = proposalOf(set('a'));
  entriesOf([proposal], 9);
  t.is(readStamp(Buffer.from(proposal.command)), 0);
});
