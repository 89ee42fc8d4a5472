/** A job whose journal really has many keys, which single commands would never build. */

import { JOB_DEFAULTS } from '../../../api/queues.js';
import { supports } from '../../../state-machine/kv/state-format.js';
import type { Command } from '../../../state-machine/command.js';
import type { KeyOp } from '../../../state-machine/operation.js';
import { keyIn } from '../../../state-machine/queues/layout.js';
import { JOURNAL_MAX, encodeStoredJob } from '../../../state-machine/queues/records.js';
import { EMPTY_JOURNAL } from '../../../state-machine/queues/steps/journal.js';
import { indexKey, journalKeys } from '../../../state-machine/queues/steps/step-records.js';
import type { Draw } from './draw.js';

const PAGES = 130;
const toTxn = (...ops: KeyOp[]): Command => ({ op: 'txn', checks: [], ops });

/** Imports it, perhaps with a gap or with more than it should have, and then uses and ends it. */
export function* drawLongJournal(draw: Draw): Generator<Command, void> {
  if (!supports(draw.state.format, 'jobEnds')) return;
  const [key, id, value] = [draw.queue(), draw.newId(), Buffer.alloc(1)];
  const keys = [...journalKeys(key, id, 0, PAGES)];
  if (draw.chance(0.5)) keys.splice(draw.integer(0, PAGES), 1);
  const journal = { ...EMPTY_JOURNAL, pages: draw.of(2, PAGES, PAGES, JOURNAL_MAX.pages) };
  const job = { ...JOB_DEFAULTS, id, attempt: 0, enqueuedAt: 0, value, journal };
  yield toTxn(...keys.map((one) => ({ op: 'set', key: one, value }) as const), {
    op: 'set',
    key: keyIn(key, 'records', id),
    value: encodeStoredJob({ ...job, state: 'waiting' }),
  });
  const send = { op: 'send', key, id, name: draw.label(), value: Buffer.alloc(4200) } as const;
  if (journal.pages === 2) {
    // Ten times what a key of the index may hold. The key is gone before other commands copy it.
    const index = indexKey(key, id, 0);
    const ops = Array.from({ length: 20 }, () => ({ op: 'delete', key: 'z' }) as const);
    yield toTxn({ op: 'set', key: index, value: Buffer.alloc(160_000) }, ...ops);
    yield toTxn(send);
    yield toTxn({ op: 'delete', key: index });
  } else if (draw.chance(0.5)) yield toTxn(send);
  if (draw.chance(0.5)) yield { op: 'claim', key, limit: 3, ttlMs: draw.duration() };
  const cancel = { op: 'cancel', key, id } as const;
  const replace = { op: 'enqueue', key, ...JOB_DEFAULTS, id, value, delayMs: 0 } as const;
  if (draw.chance(0.8))
    yield draw.of<Command>(toTxn(cancel), toTxn(cancel, replace, send), { op: 'drain', queue: key });
}
