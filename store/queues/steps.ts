/** Reads the steps and messages of a job (`state-machine/queues/steps/journal.ts`). */

import { dateOfDeadline, timeLeftMs } from '../../state-machine/kv/layout/deadlines.js';
import { findInJournal, type KeyReader } from '../../state-machine/queues/steps/journal.js';
import { keyIn } from '../../state-machine/queues/layout.js';
import { JOURNAL_MAX } from '../../state-machine/queues/records.js';
import {
  decodeSteps,
  isVoid,
  pageKey,
  stepKeys,
  type StepRecord,
} from '../../state-machine/queues/steps/step-records.js';
import type { JobQuery, StepPage, StepQuery } from '../queries.js';
import type { Reader } from '../reads/reader.js';
import { decodeFound } from './jobs.js';

/** An answer ends once it has this size. */
const ANSWER_BYTES = 2 * 1024 * 1024;
const RECORD_BYTES = 200;
const PAGES_AT_ONCE = 16;
/**
 * An answer also ends after this many missing pages, since a job's record may claim any page count.
 */
const MISSING_PAGES_MAX = 64;
const PAGE_UNIT = 2 * JOURNAL_MAX.records;
const NULL = Buffer.from('null');

const measure = ({ value }: StepRecord): number => RECORD_BYTES + (value?.length ?? 0);

export async function readSteps(reader: Reader, query: StepQuery): Promise<StepPage> {
  const page = await (query.journal ? readJournal : readLatest)(reader, query);
  const now = reader.store.now();
  const steps = page.steps.map(({ deadline = 0, ...step }) => ({
    ...step,
    until: step.until ?? dateOfDeadline(deadline, now),
    ttlMs: step.finishedAt === undefined ? timeLeftMs(deadline, now) : undefined,
  }));
  return { ...page, steps };
}

/**
 * Reads journal pages. The job's record says which pages exist, so it is read again together with
 * them, until the two agree. The steps stored inline in the record come last.
 */
async function readPages(
  reader: Reader,
  { key, id }: JobQuery,
  from: number,
): Promise<{ readonly part: StepPage; readonly missing: number }> {
  for (let keys: string[] = []; ;) {
    const [record, ...pages] = (await reader.get([keyIn(key, 'records', id), ...keys])).entries;
    const job = decodeFound(reader, id, record);
    const left = Math.max(0, (job?.journal?.pages ?? 0) - from);
    const length = Math.min(left, PAGES_AT_ONCE);
    const named =
      job && job.journal === undefined
        ? [...stepKeys(key, job)]
        : Array.from({ length }, (_, at) => pageKey(key, id, from + at));
    if (named.join() === keys.join()) {
      const parts = [...pages.map((page) => page?.value), left > length ? undefined : job?.inlineSteps];
      const part = {
        steps: parts
          .flatMap((bytes) => decodeSteps(bytes))
          .map((step) => (isVoid(step, job) ? { ...step, void: true } : step)),
        next: from + length,
        more: left > length,
      };
      return { part, missing: pages.filter((page) => page === undefined).length };
    }
    keys = named;
  }
}

async function readJournal(reader: Reader, query: StepQuery): Promise<StepPage> {
  const steps: StepRecord[] = [];
  for (let [next, bytes, allMissing] = [query.from, 0, 0]; ;) {
    const { part, missing } = await readPages(reader, query, next);
    allMissing += missing;
    steps.push(...part.steps);
    for (const step of part.steps) bytes += measure(step);
    if (!part.more || bytes >= ANSWER_BYTES || allMissing >= MISSING_PAGES_MAX) return { ...part, steps };
    ({ next } = part);
  }
}

/**
 * Lists each step once, in the order of its first record. The cursor holds a journal page as well
 * as a step number, so every page of results costs the same.
 */
async function readLatest(reader: Reader, query: StepQuery): Promise<StepPage> {
  const steps: StepRecord[] = [];
  let [page, number, bytes] = [Math.floor(query.from / PAGE_UNIT), query.from % PAGE_UNIT, 0];
  for (let allMissing = 0; allMissing < MISSING_PAGES_MAX;) {
    const { part, missing } = await readPages(reader, query, page);
    allMissing += missing;
    const from = number;
    // The report of a child is listed as a part of its call.
    const listed = part.steps.filter((step) => step.number >= from && step.end === undefined);
    const firsts = [...new Map(listed.map((step) => [step.number, step])).values()].sort(
      (a, b) => a.number - b.number,
    );
    for (let at = 0; at < firsts.length; at += PAGES_AT_ONCE)
      for (const step of await readOutcomes(reader, query, firsts.slice(at, at + PAGES_AT_ONCE))) {
        if (steps.length === query.limit || bytes >= ANSWER_BYTES)
          return { steps, next: page * PAGE_UNIT + number, more: true };
        steps.push(step);
        [number, bytes] = [step.number + 1, bytes + measure(step)];
      }
    if (!part.more) return { steps, next: page * PAGE_UNIT + number, more: false };
    page = part.next;
  }
  return { steps, next: page * PAGE_UNIT + number, more: true };
}

/**
 * Finds these steps' latest records through the journal's index. Each round reveals which keys the
 * search needs next, and then rereads all keys together, so that they are consistent.
 */
async function readOutcomes(
  reader: Reader,
  { key, id }: JobQuery,
  steps: StepRecord[],
): Promise<StepRecord[]> {
  for (const wanted = new Set<string>(); ;) {
    const keys = [...wanted];
    const [record, ...entries] = (await reader.get([keyIn(key, 'records', id), ...keys])).entries;
    const job = decodeFound(reader, id, record);
    if (job?.journal === undefined) return steps;
    const source: KeyReader = {
      key,
      format: reader.store.stateFormat,
      foundSteps: new Map(),
      // oxlint-disable-next-line require-yield
      *read(name) {
        wanted.add(name);
        return entries[keys.indexOf(name)]?.value;
      },
    };
    const find = (name: string, isMessage: boolean): StepRecord | undefined => {
      const search = findInJournal(source, job, name, isMessage).next();
      return search.done === true ? search.value : undefined;
    };
    const found = steps.map((first) => {
      const step = (first.finishedAt === undefined ? find(first.name, false) : undefined) ?? first;
      const message = step.mark === 'received' || step.child ? find(step.name, true) : undefined;
      if (step.child === undefined) return message ? { ...step, value: message.value ?? NULL } : step;
      if (message?.end === undefined || (isVoid(message, job) && step.position === undefined)) return step;
      return { ...step, end: message.end, finishedAt: message.finishedAt, value: message.value };
    });
    if (wanted.size === keys.length) return found;
  }
}
