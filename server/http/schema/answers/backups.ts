/** The answer about the automatic backups; see `api/backups.ts`. */

import { z } from 'zod';
import { text, uint } from './common.js';

const moment = z.strictObject({
  revision: uint.describe('The revision at that point in time'),
  time: z.iso.datetime().describe('The time, in RFC 3339'),
});

const fullBackup = moment.extend({
  name: text.describe('The object name in the target'),
  bytes: uint.describe('The size in bytes'),
});
const span = z.strictObject({
  from: moment.describe('The start of the period'),
  to: moment.describe('The end of the period'),
});
const gap = z.strictObject({
  after: moment.describe('The last restorable point before the gap'),
  before: moment
    .nullable()
    .describe('The first restorable point after the gap; null until a full backup ends the gap'),
});

const archive = z.strictObject({
  fullBackups: z.array(fullBackup).describe('The full backups, oldest first'),
  spans: z.array(span).describe('Periods in which any point in time can be restored, oldest first'),
  gaps: z.array(gap).describe("Periods that can't be restored, oldest first"),
  segments: uint.describe('The number of objects that hold the changes between full backups'),
  bytes: uint.describe('The total size of full backups and segments'),
});

const upload = z.strictObject({
  bytes: uint.describe('Bytes written so far'),
  totalBytes: uint.describe('The total size'),
});

export const backupsAnswer = z.strictObject({
  state: z
    .enum(['off', 'starting', 'ok', 'failing', 'conflict'])
    .describe(
      '`off`: `backups.to` is not set. `starting`: the leader is reading the target or writing the ' +
        'base backup. `ok`: changes are archived as they happen. `failing`: the last attempt failed, and ' +
        'is being retried. `conflict`: the target belongs to another cluster, so nothing is written',
    ),
  target: text.nullable().describe('The directory or `s3://bucket/prefix`; null if backups are off'),
  error: text.nullable().describe('Why the state is `failing` or `conflict`; otherwise null'),
  node: text.describe('The reporting node: the leader, unless it is unreachable'),
  keep: z
    .union([uint, text])
    .describe('The setting `backups.keep`: a number of full backups, or a duration such as `24h`'),
  isEncrypted: z.boolean().describe('Whether the backups are encrypted'),
  archivedRevision: uint
    .nullable()
    .describe('The newest revision that can be restored; null if there is none, or it is not known yet'),
  lagMs: uint.describe('The age of the oldest change that cannot be restored yet; 0 if there is none'),
  everyMs: uint.describe('The shortest time between full backups (`backups.every`)'),
  backlogBytes: uint.describe('The size of the log entries waiting to be archived'),
  backlogBytesMax: uint.describe('The maximum backlog size (`backups.backlog`)'),
  upload: upload.nullable().describe('The full backup that is being written, or null'),
  archive: archive.nullable().describe("The target's contents; null until the leader has listed them"),
});
