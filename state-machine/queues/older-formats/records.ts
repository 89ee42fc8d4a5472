/**
 * Jobs in state format 6. The value of a job is in `jobs/<id>`. Its record is in
 * `waiting/<position>`, `delayed/<id>`, `active/<id>` or `dead/<id>`. An empty `done/<id>` keeps
 * the id of a completed job.
 */

import { jobIdError, scheduleNameError } from '../../../api/queues.js';
import type { RetryOptions } from '../../../api/types.js';
import {
  COUNT,
  DURATION,
  ERROR,
  RETRY,
  TIME,
  listChecks,
  decodeRecord,
  optional,
  pickFields,
  text,
} from '../checks.js';
import { chooseId } from '../layout.js';

/** Times are wall-clock times, in ms since 1970. */
export interface JobRecord extends Required<RetryOptions> {
  readonly id: string;
  /** The number of its claims, without those that were released. */
  readonly attempt: number;
  readonly keepIdMs: number;
  readonly enqueuedAt: number;
  /** When it last joined the end of the queue, and where. */
  readonly queuedAt?: number | undefined;
  readonly position?: string | undefined;
  /** While it is active: the revision of its claim. */
  readonly claim?: number | undefined;
  readonly error?: string | undefined;
  readonly failedAt?: number | undefined;
  readonly schedule?: string | undefined;
  readonly dueAt?: number | undefined;
}

/** Above the largest record that the fields allow. */
export const JOB_RECORD_BYTES_MAX = 8192;

const JOB = listChecks<JobRecord>({
  id: text((id) => jobIdError(id) === undefined),
  attempt: COUNT,
  ...RETRY,
  keepIdMs: DURATION,
  enqueuedAt: TIME,
  queuedAt: optional(TIME),
  position: optional(text(isPosition)),
  claim: optional(COUNT),
  error: ERROR,
  failedAt: optional(TIME),
  schedule: optional(text((name) => scheduleNameError(name) === undefined)),
  dueAt: optional(TIME),
});

export function keepKnownFields(job: JobRecord): JobRecord {
  return pickFields(JOB, job);
}

export function encodeJob(job: JobRecord): Buffer {
  return Buffer.from(JSON.stringify(keepKnownFields(job)));
}

/** Undefined if the value is no such record. */
export function decodeJob(value: Uint8Array): JobRecord | undefined {
  return decodeRecord(JOB, value, JOB_RECORD_BYTES_MAX);
}

/** A place at the end of a queue, and the id of a job that comes without one. */
export interface Slot {
  readonly position: string;
  readonly id: string;
}

/** Positions sort by the revision, and then by the number within its entry. */
export function slotAt(revision: number, number: number): Slot {
  const suffix = String(number).padStart(4, '0');
  return {
    position: `${String(revision).padStart(16, '0')}-${suffix}`,
    id: chooseId(revision, number),
  };
}

function isPosition(text: string): boolean {
  return /^\d{16}-\d{4,16}$/.test(text);
}
