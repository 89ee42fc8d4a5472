/**
 * Keys and values, most of them below queues: what an import brings, or somebody writes by hand.
 */

import { EMPTY_JOURNAL } from '../../../state-machine/queues/steps/journal.js';
import { JOB_DEFAULTS, JOB_STATES, endsKey } from '../../../api/queues.js';
import { encodeLockValue } from '../../../api/types/locks.js';
import { slotAt } from '../../../state-machine/queues/older-formats/records.js';
import { encodeJson } from '../../../state-machine/queues/checks.js';
import { keyIn, replacementKey } from '../../../state-machine/queues/layout.js';
import {
  SEQUENCE_MAX,
  encodeStoredJob,
  shapeJob,
  JOURNAL_MAX,
  type StoredJob,
} from '../../../state-machine/queues/records.js';
import type { Draw } from './draw.js';

interface PlainWrite {
  readonly key: string;
  readonly value: Buffer;
}

const BASE = { ...JOB_DEFAULTS, id: 'j', attempt: 0, enqueuedAt: 0 };
const FIELDS = Object.keys(shapeJob(BASE)).filter(
  (name) => !['value', 'result', 'inlineSteps'].includes(name),
);

export function drawKey(draw: Draw): string {
  const keys = draw.state.keys();
  if (keys.length > 0 && draw.chance(0.5)) return draw.pick(keys).key;
  const queue = draw.queue();
  const folder = draw.of('records', 'records', 'jobs', 'results', 'failures', 'done', ...JOB_STATES);
  return draw.of(
    'a/paid',
    'z',
    queue,
    endsKey(queue),
    `${queue}records/l%2F%`,
    keyIn(queue, folder, draw.newId()),
    replacementKey(queue, draw.newId()),
  );
}

export function drawPrefix(draw: Draw): string {
  return draw.of('a/', draw.queue(), draw.queue() + draw.of('records/', 'jobs/', 'steps/', 'dead/'));
}

/** A stored job or a new one, with some fields changed. */
function drawRecord(draw: Draw): PlainWrite {
  const queue = draw.queue();
  const id = draw.id(queue);
  const stored = draw.jobs(queue).find((job) => job.id === id);
  const changes = draw.many(2, () =>
    draw.of<object>(
      { group: undefined },
      { parent: { key: draw.queue(), id: draw.newId(), since: draw.revision(), name: draw.label() } },
      {
        journal: {
          pages: draw.of(0, 3),
          records: draw.of(0, 2 ** 21),
          outcomes: 2 ** 21,
          messages: 0,
        },
      },
      {
        calls: { since: draw.revision(), count: draw.of(1, Number.MAX_SAFE_INTEGER), voidBefore: 0, sent: 0 },
      },
      { group: draw.label() },
      { state: draw.of(...JOB_STATES, 'completed', 'cancelled') },
      { sequence: draw.of(-1, 1, 2, SEQUENCE_MAX), claim: draw.revision() },
      { [draw.pick(FIELDS)]: undefined },
      { [draw.pick(FIELDS)]: draw.of<unknown>(0, 1, -1, 0xffff, Number.MAX_SAFE_INTEGER, true, 'g', [], {}) },
    ),
  );
  const job: StoredJob = {
    ...BASE,
    id,
    value: Buffer.from('v'),
    ...stored,
    state: stored?.state ?? 'waiting',
  };
  if (draw.uses('long journal'))
    changes.push({ journal: { ...EMPTY_JOURNAL, pages: draw.of(40, JOURNAL_MAX.pages) } });
  for (const change of changes) Object.assign(job, change);
  return { key: keyIn(queue, 'records', id), value: encodeStoredJob(job) };
}

function drawOlderRecord(draw: Draw): PlainWrite {
  const [id, state, { position }] = [draw.newId(), draw.pick(JOB_STATES), slotAt(draw.integer(1, 3), 0)];
  return {
    key: keyIn(draw.queue(), state, state === 'waiting' ? position : id),
    value: encodeJson({ ...BASE, id, position, ...(state === 'active' && { claim: draw.revision() }) }),
  };
}

export const PLAIN_WRITES: Record<string, (draw: Draw) => PlainWrite> = {
  anything: (draw) => ({ key: drawKey(draw), value: draw.value() }),
  lock: (draw) => ({ key: drawKey(draw), value: Buffer.from(encodeLockValue('id', 'holder')) }),
  record: drawRecord,
  olderRecord: drawOlderRecord,
  jobValue: (draw) => ({ key: keyIn(draw.queue(), 'jobs', draw.newId()), value: draw.value() }),
  copy(draw) {
    const keys = draw.state.keys();
    return { key: drawKey(draw), value: keys.length > 0 ? draw.pick(keys).value : draw.value() };
  },
  settings: (draw) => ({
    key: draw.queue(),
    value: encodeJson(
      draw.of<object>({}, { paused: true }, { concurrency: 2 }, { rate: { max: 2, perMs: 50 } }),
    ),
  }),
  schedule: (draw) => ({
    key: keyIn(draw.queue(), 'schedules', draw.label()),
    value: encodeJson({
      ...JOB_DEFAULTS,
      cron: '* * * * *',
      timeZone: 'UTC',
      missed: 'once',
      nextAt: draw.date(),
    }),
  }),
};
