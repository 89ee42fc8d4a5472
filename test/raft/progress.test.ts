/** The progress of a follower: modes and window, against a naive model of the appends in flight. */

import test from 'ava';
import fc from 'fast-check';
import { Progress } from '../../raft/replication/progress.js';
import { Cluster } from './cluster.js';

const WINDOW = { appendsMax: 3, bytesMax: 100 };

function replicating(): Progress {
  const progress = new Progress(5, 0, WINDOW);
  progress.sent(5, 10);
  progress.acknowledged(5, 0);
  return progress;
}

test('probing: one message at a time, until an answer shows where the logs match', (t) => {
  const progress = new Progress(10, 0, WINDOW);
  t.like(progress, { mode: 'probe', match: 0, next: 10, paused: false });
  progress.sent(12, 30);
  t.like(progress, { mode: 'probe', next: 10, paused: true, inflightAppends: 0 });
  t.false(progress.refused(3, 1), 'the answer to another probe');
  t.true(progress.refused(9, 4));
  t.like(progress, { mode: 'probe', next: 5, paused: false });
  progress.sent(6, 30);
  t.true(progress.refused(4, 100), 'a hint beyond the refused index');
  t.is(progress.next, 4);
  t.true(progress.acknowledged(6, 0));
  t.like(progress, { mode: 'replicate', match: 6, next: 7, paused: false });
});

test('a refusal never moves the next index below the match index', (t) => {
  const progress = replicating();
  t.false(progress.refused(5, 0), 'older than the acknowledgement');
  t.true(progress.refused(6, 0));
  t.like(progress, { mode: 'probe', match: 5, next: 6 });
  t.true(progress.refused(5, 0));
  t.is(progress.next, 6);
});

test('the window is limited in appends and in bytes', (t) => {
  const many = replicating();
  for (const index of [6, 7, 8]) many.sent(index, 1);
  t.true(many.paused);
  many.acknowledged(6, 0);
  t.like(many, { paused: false, inflightAppends: 2, inflightBytes: 2 });
  const large = replicating();
  large.sent(6, 99);
  t.false(large.paused);
  large.sent(7, 5000);
  t.like(large, { paused: true, inflightBytes: 5099 });
});

test('an empty append does not count for the window', (t) => {
  const progress = replicating();
  progress.sent(5, 0);
  t.like(progress, { inflightAppends: 0, next: 6 });
});

test('while entries are read from disk, nothing is sent', (t) => {
  const progress = replicating();
  progress.fetchIndex = 6;
  t.true(progress.paused);
  progress.lost();
  t.like(progress, { paused: false, mode: 'probe', next: 6, fetching: undefined });
});

test('match never decreases, next stays above it, and the window equals the unacknowledged entries', (t) => {
  const deed = fc.record({
    kind: fc.constantFrom('send', 'send', 'send', 'ack', 'ack', 'refuse', 'lost'),
    at: fc.nat(30),
    bytes: fc.nat(50),
  });
  fc.assert(
    fc.property(fc.array(deed, { maxLength: 60 }), (deeds) => {
      const progress = new Progress(4, 0, WINDOW);
      let out: { last: number; bytes: number }[] = [];
      let match = 0;
      for (const { kind, at, bytes } of deeds) {
        const { mode } = progress;
        if (kind === 'send' && !progress.paused) {
          if (mode === 'replicate') out.push({ last: progress.next, bytes });
          progress.sent(progress.next, bytes);
        } else if (kind === 'ack') {
          t.is(progress.acknowledged(at, 0), at > match);
          match = Math.max(match, at);
          out = mode === 'probe' ? [] : out.filter(({ last }) => last > at);
        } else if (kind === 'refuse') {
          if (progress.refused(at, bytes % 10)) out = [];
        } else if (kind === 'lost') {
          progress.lost();
          out = [];
        }
        t.is(progress.match, match);
        t.true(progress.next > match);
        t.is(progress.inflightAppends, out.length);
        t.is(
          progress.inflightBytes,
          out.reduce((total, each) => total + each.bytes, 0),
        );
        t.true(progress.inflightAppends <= WINDOW.appendsMax);
      }
    }),
    { numRuns: 300 },
  );
});

test('§5.3: a follower that has lost acknowledged entries without knowing it gets them again', (t) => {
  const cluster = new Cluster();
  cluster.elect('a');
  cluster.run(3);
  // It does not hear of the commit, so it has not applied what it loses.
  cluster.lose = (m) => m.to === 'b' && m.type === 'heartbeat';
  cluster.propose('a', 'x');
  cluster.settle();
  cluster.node('b').disk.entries.pop();
  cluster.crash('b');
  cluster.restart('b');
  cluster.node('a').raft.unreachable('b');
  cluster.lose = () => false;
  cluster.propose('a', 'y');
  cluster.run(5);
  t.is(cluster.state('b').log.lastIndex, cluster.state('a').log.lastIndex);
  t.is(cluster.node('b').applied.length, cluster.node('a').applied.length);
});

test('§5.3: a follower that returns without the end of its log gets it again, even without new writes', (t) => {
  for (const knowsIt of [true, false]) {
    const cluster = new Cluster();
    cluster.elect('a');
    cluster.propose('a', 'x');
    cluster.run(5);
    cluster.crash('b', { entriesLost: knowsIt ? 1 : 0, appliedLost: 1 });
    if (!knowsIt) {
      cluster.node('b').disk.entries.pop();
      cluster.crash('b');
    }
    cluster.restart('b');
    cluster.node('a').raft.unreachable('b');
    cluster.run(30);
    t.is(cluster.state('b').log.lastIndex, cluster.state('a').log.lastIndex, `knows it: ${knowsIt}`);
    t.is(cluster.node('b').applied.length, cluster.node('a').applied.length);
  }
});

test('a snapshot that did not help is sent again at once, then at growing intervals', (t) => {
  const TIMEOUT_TICKS = 20;
  const progress = new Progress(5, 0, WINDOW);
  const waits: number[] = [];
  let now = 100;
  const fail = (answers = true): void => {
    progress.awaitSnapshot();
    const endTick = now;
    while (!progress.isSnapshotDue(now)) now += 1;
    waits.push((now - endTick) / TIMEOUT_TICKS);
    progress.sendingSnapshot = true;
    progress.contactTick = answers ? now : 0;
    progress.snapshotTransferEnded(now, TIMEOUT_TICKS);
  };
  for (let transfer = 0; transfer < 10; transfer += 1) fail();
  t.deepEqual(waits, [0, 0, 1, 2, 4, 8, 16, 32, 32, 32]);
  progress.snapshotInstalled();
  waits.length = 0;
  for (let transfer = 0; transfer < 3; transfer += 1) fail();
  t.deepEqual(waits, [0, 0, 1]);
  progress.snapshotInstalled();
  waits.length = 0;
  for (let transfer = 0; transfer < 3; transfer += 1) fail(false);
  t.deepEqual(waits, [0, 1, 1], 'one that was away is not made to wait for long when it is back');
});
