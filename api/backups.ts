/** The automatic backups of a cluster in the HTTP API. */

/** A target that works, but is this far behind, is too slow. */
export const BACKUP_LAG_WARNING_MS = 60_000;

/** A point in the history of the cluster. */
export interface BackupMoment {
  /** The revision at that point in time. */
  readonly revision: number;
  /** RFC 3339 in UTC. */
  readonly time: string;
}

export interface FullBackupInfo extends BackupMoment {
  /** The object's name in the backup target. */
  readonly name: string;
  /** Its size. */
  readonly bytes: number;
}

/** The contents of the backup target. All lists are sorted oldest first. */
export interface ArchiveInfo {
  /** Each full backup contains the whole state at one point in time. */
  readonly fullBackups: readonly FullBackupInfo[];
  /** Periods in which any point in time can be restored. */
  readonly spans: readonly { readonly from: BackupMoment; readonly to: BackupMoment }[];
  /** Periods that can't be restored. `before` is null until a full backup ends the gap. */
  readonly gaps: readonly { readonly after: BackupMoment; readonly before: BackupMoment | null }[];
  /** The number of objects that hold incremental changes. */
  readonly segments: number;
  /** The size of full backups and segments together. */
  readonly bytes: number;
}

/**
 * - `off`: `backups.to` is not set.
 * - `starting`: the leader is reading the target, or writing the base backup.
 * - `ok`: changes are archived as they happen.
 * - `failing`: the last attempt failed, and is being retried.
 * - `conflict`: the target holds the archive of another cluster, so nothing is written to it.
 */
export type BackupState = 'off' | 'starting' | 'ok' | 'failing' | 'conflict';

/** The response to `GET /backups`. */
export interface BackupsResponse {
  /** Whether backups work. */
  readonly state: BackupState;
  /** The directory or `s3://bucket/prefix`; null if backups are off. */
  readonly target: string | null;
  /** The node that reports this: the leader, unless it can't be reached. */
  readonly node: string;
  /** Why the state is `failing` or `conflict`. */
  readonly error: string | null;
  /** `backups.every`. */
  readonly everyMs: number;
  /** `backups.keep`: a number of full backups, or a duration such as `24h`. */
  readonly keep: number | string;
  /** Whether the backups are encrypted. */
  readonly isEncrypted: boolean;
  /** The newest revision that can be restored; null if there is none, or it is not known yet. */
  readonly archivedRevision: number | null;
  /** The age of the oldest change that can't be restored yet; 0 if there is none. */
  readonly lagMs: number;
  /** The size of the log entries waiting to be archived. */
  readonly backlogBytes: number;
  /** The maximum backlog size (`backups.backlog`). */
  readonly backlogBytesMax: number;
  /** The full backup that is being written. */
  readonly upload: { readonly bytes: number; readonly totalBytes: number } | null;
  /** Null until the leader has listed the target. */
  readonly archive: ArchiveInfo | null;
}
