/**
 * Nothing may be left without an owner. No lock expires while its process lives, and once the
 * actors have finished, no lock, place among its waiters, lease, claim or watch remains.
 */

import { PLACE_MS_MAX, decodeLockId } from '../../../../../api/types/locks.js';
import { LEASE_ROWS, decodeLease, idOfLeaseRow } from '../../../../../state-machine/kv/keys/leases.js';
import {
  WAITERS_ROWS,
  decodeWaiters,
  keyOfWaitersRow,
} from '../../../../../state-machine/kv/layout/waiters.js';
import { CLOCK_ROW, type RowBounds, decodeTime } from '../../../../../state-machine/kv/rows.js';
import { splitKey } from '../../../../../state-machine/queues/layout.js';
import { decodeStoredJob } from '../../../../../state-machine/queues/records.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Swarm } from '../actor.js';
import { EXCUSES, mayHaveFailed, mayHaveRunOut } from './excuses.js';
import type { Change } from './ledger.js';

/** The lease of the actor `etcd`, whose client repeats nothing, and so may fail to revoke it. */
export const FOREIGN_LEASE_ID = 2379;

export function checkExpiries(swarm: Swarm): void {
  swarm.ledger.follow((_entry, changes) => {
    for (const { key, isExpiry, atMs } of changes) {
      const last = isExpiry
        ? swarm.ledger.versions(key).findLast((one) => one.value !== undefined)
        : undefined;
      const owner = last && findLockOwner(last.value);
      if (last === undefined || owner === undefined) continue;
      if (EXCUSES.unusedLock.applies(swarm.tenants.get('ann'), atMs - last.atMs)) continue;
      invariant(
        isExcused(swarm, owner, last.atMs, atMs - last.atMs),
        `a lock expires while its process lives: ${key} of ${owner}`,
      );
    }
  });
}

/** Describes each one that no death and no outage explains. */
export function findLeftovers(swarm: Swarm): string[] {
  const keys = swarm.ledger.listLatest();
  const watches = swarm.cluster.hostList.flatMap(({ id, service }) =>
    [...(service?.openWatches() ?? [])].map(({ query }) => `a watch: ${JSON.stringify(query)} on ${id}`),
  );
  return [
    ...keys.flatMap((key) => findHeld(swarm, key)),
    ...findPlaces(swarm),
    ...findLeases(swarm),
    ...watches,
  ];
}

function findHeld(swarm: Swarm, { key, value, atMs }: Change): string[] {
  const parts = splitKey(key);
  const job = parts?.folder === 'records' ? decodeStoredJob(parts.name, Buffer.from(value ?? '')) : undefined;
  const [what, owner] =
    job?.claim === undefined ? ['lock', findLockOwner(value)] : ['claim', job.worker?.split('#')[0]];
  return owner === undefined || isExcused(swarm, owner, atMs) ? [] : [`a ${what}: ${key} of ${owner}`];
}

function findPlaces(swarm: Swarm): string[] {
  const logTimeMs = decodeTime(swarm.cluster.oracle.replay.rows.get(CLOCK_ROW));
  return scan(swarm, WAITERS_ROWS).flatMap(([row, record]) =>
    decodeWaiters(record, logTimeMs)
      .map(({ value }) => findLockOwner(value.toString()) ?? '')
      .filter((owner) => !isExcused(swarm, owner, swarm.cluster.world.nowMs - PLACE_MS_MAX))
      .map((owner) => `a place: ${owner} waits for ${keyOfWaitersRow(row)}`),
  );
}

/** Any outage excuses a lease: only the answer to its grant tells its id, and that may be lost. */
function findLeases(swarm: Swarm): string[] {
  if (EXCUSES.lostGrant.applies(swarm)) return [];
  return scan(swarm, LEASE_ROWS)
    .filter(([row]) => idOfLeaseRow(row) !== FOREIGN_LEASE_ID)
    .map(([row, record]) => `a lease: ${idOfLeaseRow(row)}, of ${decodeLease(record).ttlMs} ms`);
}

function scan({ cluster }: Swarm, { gte, lt }: RowBounds) {
  return [...cluster.oracle.replay.rows].filter(([row]) => row >= gte && row < lt);
}

/** The id of a lock is the name of its process, and a number. */
function findLockOwner(value: string | undefined): string | undefined {
  return decodeLockId(value ?? '')?.replace(/-\d+$/, '');
}

/** @param writtenMs the time of its last write, which may have handed it to an older place */
function isExcused(swarm: Swarm, owner: string, writtenMs: number, ttlMs = Infinity): boolean {
  const process = swarm.tenants.processes.get(owner);
  if (process === undefined || EXCUSES.absentOwner.applies(process)) return true;
  const sinceMs = writtenMs - PLACE_MS_MAX;
  return mayHaveRunOut(swarm, sinceMs, ttlMs) || mayHaveFailed(swarm, sinceMs, process.timeoutMs);
}
