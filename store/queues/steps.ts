/** Reads the steps and messages of a job (`kv/queues/journal.ts`). */

import { dateOfDeadline, timeLeftMs } from '../../kv/keys/deadlines.js';
import { keyIn } from '../../kv/queues/layout.js';
import { decodeSteps, isVoid, pageKey, stepKeys, type StepRecord } from '../../kv/queues/step-records.js';
import type { JobQuery, StepPage, StepQuery } from '../queries.js';
import type { Reader } from '../reads/reader.js';
import { decodeFound } from './jobs.js';

/** An answer ends once it has this size. */
const ANSWER_BYTES = 2 * 1024 * 1024;
const RECORD_BYTES = 200;
const PAGES_AT_ONCE = 16;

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

/** The record of the job names their keys, so it is read again with them. The tail comes last. */
async function readPages(reader: Reader, { key, id }: JobQuery, from: number): Promise<StepPage> {
  for (let keys: string[] = []; ;) {
    const [record, ...pages] = (await reader.get([keyIn(key, 'records', id), ...keys])).entries;
    const job = decodeFound(reader, id, record);
    const left = Math.max(0, (job?.journal?.pages ?? 0) - from);
    const length = Math.min(left, PAGES_AT_ONCE);
    const named =
      job && job.journal === undefined
        ? stepKeys(key, job)
        : Array.from({ length }, (_, at) => pageKey(key, id, from + at));
    if (named.join() === keys.join()) {
      const parts = [...pages.map((page) => page?.value), left > length ? undefined : job?.inlineSteps];
      return {
        steps: parts
          .flatMap((bytes) => decodeSteps(bytes))
          .map((step) => (isVoid(step, job) ? { ...step, void: true } : step)),
        next: from + length,
        more: left > length,
      };
    }
    keys = named;
  }
}

async function readJournal(reader: Reader, query: StepQuery): Promise<StepPage> {
  const steps: StepRecord[] = [];
  for (let [next, bytes] = [query.from, 0]; ;) {
    const part = await readPages(reader, query, next);
    steps.push(...part.steps);
    for (const step of part.steps) bytes += measure(step);
    if (!part.more || bytes >= ANSWER_BYTES) return { ...part, steps };
    ({ next } = part);
  }
}

async function* scanJournal(reader: Reader, query: JobQuery): AsyncGenerator<readonly StepRecord[]> {
  for (let part: StepPage | undefined; part?.more !== false;) {
    part = await readPages(reader, query, part?.next ?? 0);
    yield part.steps;
  }
}

/** A first pass finds the steps that fit into the answer, so that only their values are kept. */
async function readLatest(reader: Reader, query: StepQuery): Promise<StepPage> {
  const { from, limit } = query;
  const sizes = new Map<number, { readonly name: string; readonly bytes: number }>();
  const messageBytes = new Map<string, number>();
  for await (const steps of scanJournal(reader, query))
    for (const step of steps) {
      const { name, number } = step;
      if (step.kind === 'message') messageBytes.set(name, measure(step));
      const bytes = (step.mark === 'received' ? messageBytes.get(name) : undefined) ?? measure(step);
      if (number >= from) sizes.set(number, { name, bytes });
    }
  const names = new Set<string>();
  let [next, total, count] = [from, 0, 0];
  for (const [number, { name, bytes }] of [...sizes].sort(([a], [b]) => a - b)) {
    if (count === limit || total >= ANSWER_BYTES) break;
    names.add(name);
    [next, total, count] = [number + 1, total + bytes, count + 1];
  }
  const latest = new Map<number, StepRecord>();
  const messages = new Map<string, Uint8Array>();
  for await (const steps of scanJournal(reader, query))
    for (const step of steps.filter(({ name }) => names.has(name))) {
      if (step.kind === 'message') messages.set(step.name, step.value ?? Buffer.from('null'));
      const value = step.mark === 'received' ? messages.get(step.name) : step.value;
      if (step.number >= from && step.number < next) latest.set(step.number, { ...step, value });
    }
  return { steps: [...latest.values()].sort((a, b) => a.number - b.number), next, more: sizes.size > count };
}
