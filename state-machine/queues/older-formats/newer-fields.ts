/**
 * A release of state format 7 ignores the later fields of a job, and drops them at its next change.
 * An import can bring such fields, so this release does the same until the upgrade.
 */

import { encodeJson, parseJson } from '../checks.js';
import { splitKey } from '../layout.js';
import { JOB_RECORD_BYTES_MAX, LINE_FEED, decodeStoredJob } from '../records.js';
import { FIRST_FORMAT } from '../../kv/state-format.js';

const FIELDS = new Set(
  `id state attempt maxAttempts backoffMs backoffMaxMs group priority runTimeoutMs keepResultMs
  keepIdMs enqueuedAt queuedAt sequence claim grantedMs startedAt worker progress suspect
  needsRoom error failedAt finishedAt schedule dueAt traceparent wakeOn steps stepBytes
  stepBuckets hasValueKey hasResultKey hasFailures resultDropped valueBytes resultBytes
  inlineStepBytes`.split(/\s+/),
);

/** Returns the same bytes if the record has none. */
export function dropNewerFields(bytes: Uint8Array): Uint8Array {
  const lineBytes = Math.max(0, bytes.indexOf(LINE_FEED));
  const fields = Object.entries(parseJson(bytes.subarray(0, lineBytes), JOB_RECORD_BYTES_MAX) ?? {});
  const known = fields.filter(([name]) => FIELDS.has(name));
  // Only flat values are valid, and encoding a deep one could overflow the stack.
  if (
    known.length === fields.length ||
    known.flatMap(([, value]) => value as unknown).some((one) => typeof one === 'object')
  )
    return bytes;
  return Buffer.concat([encodeJson(Object.fromEntries(known)), bytes.subarray(lineBytes)]);
}

/** The write of a job with such fields waits for the upgrade, rather than lose them. */
export function formatOfValue({ key, value }: { readonly key: string; readonly value?: Uint8Array }): number {
  const parts = splitKey(key);
  if (parts?.folder !== 'records' || value === undefined) return FIRST_FORMAT.base;
  const older = dropNewerFields(value);
  if (older === value || !decodeStoredJob(parts.name, older)) return FIRST_FORMAT.base;
  const job = decodeStoredJob(parts.name, value);
  if ((job?.hasReplacement ?? job?.usesSpareKey) === true) return FIRST_FORMAT.replacements;
  return job?.rank === undefined ? FIRST_FORMAT.checkedRecords : FIRST_FORMAT.lowPriorities;
}
