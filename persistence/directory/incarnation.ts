/**
 * Incarnations are UUIDs of version 7 (RFC 9562 §5.7), which begin with the time of their creation.
 * So all members of a configuration know when each of their data directories was created.
 */

import { randomUUID } from 'node:crypto';

export function createIncarnation(nowMs: number): string {
  const time = nowMs.toString(16).padStart(12, '0');
  // Version 4 has the same layout after the version digit.
  return `${time.slice(0, 8)}-${time.slice(8)}-7${randomUUID().slice(15)}`;
}

/**
 * When the newest of these data directories was created. Undefined if an earlier release created
 * one of them: its incarnation is random throughout.
 */
export function newestCreationMs(
  members: ReadonlyArray<{ readonly incarnation: string }>,
): number | undefined {
  let newest = 0;
  for (const { incarnation } of members) {
    const match = /^([0-9a-f]{8})-([0-9a-f]{4})-7/.exec(incarnation);
    if (match === null) return undefined;
    newest = Math.max(newest, Number.parseInt(match.slice(1).join(''), 16));
  }
  return newest;
}
