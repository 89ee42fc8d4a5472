/** What one entry may read, how long its values may be, and what it may add beyond a quota. */

import assert from 'node:assert/strict';
import { listQuotas } from '../../../apps/testing/invariants/apply-to-rows.js';
import type { Quota } from '../../../state-machine/kv/layout/quota-rows.js';
import { branchesOf, listRequiredSets } from '../../../state-machine/write-sizes.js';
import type { Command } from '../../../state-machine/command.js';
import { supports } from '../../../state-machine/kv/state-format.js';
import { keysOf, mustApplyAlone } from '../../../state-machine/commands.js';
import { partsOf } from '../../../state-machine/compare-txn.js';
import { LINK_WORK_MAX } from '../../../state-machine/queues/children/tasks.js';
import { folderPrefix, splitKey } from '../../../state-machine/queues/layout.js';
import { decodeStoredJob, type StoredJob } from '../../../state-machine/queues/records.js';
import type { Replica } from './replica.js';

/** For each job that an entry changes: its state, a short error, and the report to its parent. */
const JOB_GROWTH_BYTES = 400;

/** What one part of a command may read and write. The generator has no value above 4,200 bytes. */
const PART_ROWS = 40;
const PART_BYTES = 40_000;

export interface Before {
  readonly rowCount: number;
  readonly keys: readonly string[];
  readonly valueBytes: ReadonlyMap<string, number>;
  readonly quotas: readonly Quota[];
  readonly jobs: ReadonlyMap<string, StoredJob>;
}

export function observe(state: Replica): Before {
  const quotas = listQuotas(state.rows);
  const jobs = new Map<string, StoredJob>();
  for (const { key, value } of state.keys()) {
    const job = key.includes('/records/') ? decodeStoredJob(splitKey(key)?.name ?? '', value) : undefined;
    if (job !== undefined) jobs.set(key, job);
  }
  const valueBytes = new Map(state.keys().map(({ key, value }) => [key, value.length]));
  return { rowCount: state.rows.size, keys: [...valueBytes.keys()], valueBytes, quotas, jobs };
}

/** The operations of a command, or the jobs or keys that it names or may take. */
function countParts(command: Command, { jobs }: Before): number {
  if (command.op === 'claim') return Math.min(command.limit, jobs.size);
  if (command.op === 'drain') return jobs.size;
  if (command.op === 'follow-links') return jobs.size + LINK_WORK_MAX / 16;
  if (command.op === 'txn') return command.checks.length + command.ops.length;
  if (command.op === 'compare-txn') return partsOf(command).length;
  return 'jobs' in command ? command.jobs.length : keysOf(command).length;
}

/** What a command may read besides its parts. */
function countRangeRows(command: Command, { rowCount, keys }: Before): number {
  if (command.op === 'drain' || command.op === 'follow-links') return 0;
  if (command.op !== 'claim') return mustApplyAlone(command) ? 3 * rowCount : 0;
  // A claim checks the journals that it hands out, and each round as many keys as it has found.
  return 2 * keys.filter((key) => key.startsWith(folderPrefix(command.key, 'steps'))).length;
}

/**
 * The work of an entry follows its size, and never a number in a value. Only a command on a range
 * may read as many rows as exist, as any may before the format that bounds the work for a job.
 */
export function checkWork(state: Replica, before: Before, commands: readonly Command[]): void {
  const sum = (count: typeof countParts): number =>
    commands.reduce((all, one) => all + count(one, before), 0);
  const parts = 1 + sum(countParts);
  const isBounded = supports(state.format, 'boundedWork');
  const { rows, writtenBytes } = state.work;
  const rowsMax = PART_ROWS * parts + (isBounded ? sum(countRangeRows) : 200 + 3 * before.rowCount);
  assert(rows <= rowsMax, `an entry reads too much: ${rows} rows, of ${rowsMax} at most`);
  if (isBounded && !commands.some(mustApplyAlone))
    assert(writtenBytes <= PART_BYTES * parts, `an entry writes too much: ${writtenBytes} bytes`);
}

/**
 * `limits.valueBytes` and quotas see only the plan of a command, so no value may grow beyond it.
 * The keys of queues have bounds of their own, which `checkWork` covers.
 */
export function checkValues(state: Replica, before: Before, commands: readonly Command[]): void {
  const planned = commands.flatMap((command) => branchesOf(command).flat());
  for (const { key, value } of state.keys()) {
    if (value.length <= (before.valueBytes.get(key) ?? 0) || key.includes('queues/')) continue;
    const isPlanned = planned.some(
      (op) =>
        op.op === 'set' && op.key === key && (op.value?.length ?? 0) + (op.extraBytes ?? 0) >= value.length,
    );
    assert(isPlanned, `a value has grown beyond the plan of its operation: ${key}, to ${value.length} bytes`);
  }
}

/** The leader refuses the writes for which a quota has no room. This checks all other entries. */
export function checkQuotas(state: Replica, before: Before, commands: readonly Command[]): void {
  if (before.quotas.length === 0 || commands.some((one) => listRequiredSets(one).length > 0)) return;
  const after = observe(state);
  const records = state.keys().filter(({ key, revision }) => revision === state.index && after.jobs.has(key));
  const jobs = Math.max(records.length, ...commands.map((one) => ('jobs' in one ? one.jobs.length : 0)));
  for (const { prefix, bytesMax, bytes } of before.quotas) {
    const now = after.quotas.find((one) => one.prefix === prefix);
    if (bytesMax === 0 || now?.bytesMax !== bytesMax) continue;
    const excess = now.bytes - Math.max(bytes, bytesMax);
    assert(excess <= jobs * JOB_GROWTH_BYTES, `a quota is exceeded: by ${excess} further bytes`);
    if (Math.min(bytes, now.bytes) <= bytesMax) continue;
    // Each failure that a retry voids is followed by a further report.
    for (const [key, { calls }] of after.jobs) {
      const earlier = before.jobs.get(key)?.calls;
      if (key.startsWith(prefix) && calls !== undefined && earlier !== undefined)
        assert(calls.voidBefore <= earlier.voidBefore, `a full quota admits further reports: for ${key}`);
    }
  }
}
