import test from 'ava';
import type { LogCheck } from '../../../persistence/log/check-log.js';
import { checkLog, latestHardState } from '../../../persistence/log/check-log.js';
import { lastPositionOf } from '../../../persistence/log/log-shape.js';
import type { RecoveredLog } from '../../../persistence/log-store.js';
import type { RecoveredWatermark } from '../../../persistence/watermark.js';
import { INITIAL_WATERMARK } from '../../../persistence/watermark.js';
import type { HardState } from '../../../raft/entry.js';
import { ORIGIN } from '../../../raft/entry.js';
import { hardState } from '../../support/contracts/log-store.js';
import { watermarkOf, positionOf } from '../../support/contracts/watermark.js';

const REST = { configurations: [], bytes: 0, tail: [] };
const EMPTY: RecoveredLog = { hardState: undefined, base: ORIGIN, termRuns: [], lastIndex: 0, ...REST };

function logOf(end: readonly [term: number, index: number], promise: HardState, base = ORIGIN): RecoveredLog {
  const [term, index] = end;
  const termRuns = index === base.index ? [] : [{ index: base.index + 1, term }];
  return { hardState: promise, base, termRuns, lastIndex: index, ...REST };
}

function found(...mark: Parameters<typeof watermarkOf>): RecoveredWatermark {
  return { kind: 'found', mark: watermarkOf(...mark) };
}

test('a log at or above its watermark, with its votes, is complete', (t) => {
  const whole: [RecoveredLog, RecoveredWatermark][] = [
    [EMPTY, { kind: 'none' }],
    [EMPTY, { kind: 'found', mark: INITIAL_WATERMARK }],
    [logOf([2, 9], hardState(2, 'n1')), found(2, 'n1', [2, 9])],
    [logOf([2, 12], hardState(2, 'n1')), found(2, 'n1', [2, 9])],
    [logOf([3, 5], hardState(3, 'n2')), found(2, 'n1', [2, 9])],
    [logOf([2, 9], hardState(2, 'n1')), found(2, undefined, [2, 9])],
    [logOf([2, 9], hardState(2), positionOf([2, 9])), found(2, undefined, [2, 9])],
  ];
  for (const [log, mark] of whole) {
    t.deepEqual(checkLog(log, mark), { kind: 'intact' });
    t.is(latestHardState(log, mark), log.hardState);
  }
});

const DAMAGED: [string, RecoveredLog, RecoveredWatermark, RegExp][] = [
  [
    'fewer entries',
    logOf([2, 8], hardState(2, 'n1')),
    found(2, 'n1', [2, 9]),
    /^the log ends with entry 8 of term 2, but entry 9 of term 2 had already been synced to it$/,
  ],
  [
    'only entries of an earlier term, though more of them',
    logOf([1, 90], hardState(2, 'n1')),
    found(2, 'n1', [2, 9]),
    /entry 90 of term 1, but entry 9 of term 2/,
  ],
  ['nothing at all', EMPTY, found(2, 'n1', [2, 9]), /ends with no entry, but entry 9 of term 2/],
  [
    'an earlier term',
    logOf([2, 9], hardState(2, 'n1')),
    found(3, undefined, [2, 9]),
    /^the log has term 2 with a vote for n1, but the watermark has term 3 without a vote$/,
  ],
  [
    'no vote',
    logOf([2, 9], hardState(3)),
    found(3, 'n2', [2, 9]),
    /term 3 without a vote, but .* with a vote for n2/,
  ],
  ['another vote', logOf([2, 9], hardState(3, 'n1')), found(3, 'n2', [2, 9]), /for n1, but .* for n2/],
  ['no hard state', EMPTY, found(1, undefined, [0, 0]), /has term 0 without a vote, but/],
];

for (const [name, log, mark, what] of DAMAGED) {
  test(`a log with ${name} is damaged`, (t) => {
    const logCheck: LogCheck = checkLog(log, mark);
    t.is(logCheck.kind, 'damaged');
    if (logCheck.kind !== 'damaged' || mark.kind !== 'found') return;
    t.deepEqual(logCheck.mark, mark.mark);
    t.regex(logCheck.what, what);
    // Term and vote never go back, whichever of the two is newer.
    const promise = latestHardState(log, mark);
    t.true((promise?.term ?? 0) >= Math.max(log.hardState?.term ?? 0, mark.mark.term));
    if (promise?.term === mark.mark.term && mark.mark.vote !== undefined) t.is(promise.vote, mark.mark.vote);
    t.is(promise?.commit ?? 0, log.hardState?.commit ?? 0);
  });
}

test('a log without a readable watermark is in an unknown state', (t) => {
  const log = logOf([2, 9], hardState(2, 'n1'));
  t.like(checkLog(log, { kind: 'none' }), { kind: 'damaged', mark: undefined });
  t.like(checkLog(log, { kind: 'lost', why: 'the files are damaged' }), { kind: 'damaged', mark: undefined });
  t.like(checkLog(EMPTY, { kind: 'lost', why: 'the files are damaged' }), {
    kind: 'damaged',
    mark: undefined,
  });
  t.is(latestHardState(log, { kind: 'none' }), log.hardState);
});

test('the later vote counts, also if only the log has it', (t) => {
  const log = logOf([3, 5], hardState(5, 'n1', 4));
  t.is(latestHardState(log, found(4, 'n2', [4, 9])), log.hardState);
  t.deepEqual(latestHardState(log, found(6, 'n2', [4, 9])), hardState(6, 'n2', 4));
});

test('the end of a log is its last entry or its base', (t) => {
  t.deepEqual(lastPositionOf(EMPTY), ORIGIN);
  t.deepEqual(lastPositionOf(logOf([2, 9], hardState(2))), positionOf([2, 9]));
  t.deepEqual(lastPositionOf(logOf([2, 9], hardState(2), positionOf([2, 9]))), positionOf([2, 9]));
});
