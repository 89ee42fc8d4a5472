/** Metrics of the automatic backups. They have no value on a node without `backups.to`. */

import type { Registry } from 'prom-client';
import type { Backups } from '../backups/backups.js';
import { addCounter, addGauge } from './collected.js';

export function backupMetrics(registry: Registry, backups: () => Backups | undefined): void {
  const gauge = (name: string, help: string, read: (source: Backups) => number | null): void =>
    addGauge(registry, name, help, () => {
      const source = backups();
      return source && (read(source) ?? undefined);
    });
  gauge(
    'kv_backup_lag_seconds',
    'Age of the oldest change that the archive cannot restore yet; 0 if there is none',
    (source) => source.report(false).status.lagMs / 1000,
  );
  gauge(
    'kv_backup_age_seconds',
    'Age of the newest full backup; 0 if nothing has changed since then',
    (source) => source.fullBackupAgeMs / 1000,
  );
  gauge(
    'kv_backup_interval_seconds',
    'The longest time between two full backups: backups.maxInterval, or backups.every if that is longer',
    (source) => source.maxIntervalMs / 1000,
  );
  gauge(
    'kv_backup_backlog_bytes',
    'Size of the log entries waiting to be sent to the backup target',
    (source) => source.report(false).status.backlogBytes,
  );
  gauge(
    'kv_backup_archived_revision',
    'The newest revision that the archive can restore',
    (source) => source.report(false).status.archivedRevision,
  );
  addCounter(
    registry,
    'kv_backup_failures_total',
    'Failed attempts to read or write the backup target while this node was the leader',
    () => backups()?.failures,
  );
}
