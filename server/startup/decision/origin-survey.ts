/**
 * Finds out whether the cluster that a node would join began with the backup that the node has.
 * Joining any other cluster would leave that backup unused.
 */

import { messageOf } from '../../../configs/problem.js';
import type { MemberOrigin } from '../../rpc/methods/origin-methods.js';

/** About the file that `kv restore` has left. */
export interface BackupPorts {
  /** See `Backup.id`. */
  readonly id: string;
  readonly digest: string;
  /** The cluster that the backup was taken of. */
  readonly clusterId: string;
  /** Calls `askForOrigin` once at each address at which `StartPorts.join` would ask. */
  readonly askOrigins: (
    addresses: readonly string[],
  ) => Promise<readonly PromiseSettledResult<MemberOrigin>[]>;
}

export class OriginSurvey {
  readonly #backup: BackupPorts;
  /** By cluster id. An answer still holds when its member has fallen silent. */
  readonly #hasBegunWithBackup = new Map<string, boolean>();
  /** Why no member answered in the last round. Undefined if any member did. */
  failure: string | undefined;

  constructor(backup: BackupPorts) {
    this.#backup = backup;
    // The cluster that the backup was taken from can't have started from that backup.
    this.#hasBegunWithBackup.set(backup.clusterId, false);
  }

  /** Undefined if no member knows it. */
  hasBegunWithBackup(clusterId: string): boolean | undefined {
    return this.#hasBegunWithBackup.get(clusterId);
  }

  /** Resolves with the ids of the nodes whose cluster did not begin with the backup. */
  async findLacking(holders: readonly MemberOrigin[], addresses: readonly string[]): Promise<string[]> {
    const results = await this.#backup.askOrigins(addresses);
    const failures = results.flatMap((one) => (one.status === 'rejected' ? messageOf(one.reason) : []));
    this.failure =
      failures.length < results.length ? undefined : failures.join('; ') || 'no member address is known';
    const answers = results.flatMap((one) => (one.status === 'fulfilled' ? one.value : []));
    for (const { clusterId, backup } of answers)
      if (backup !== undefined) this.#hasBegunWithBackup.set(clusterId, backup === this.#backup.digest);
    const lacking = [...holders, ...answers].filter(
      (one) => this.hasBegunWithBackup(one.clusterId) === false,
    );
    return [...new Set(lacking.map(({ id }) => id))].sort();
  }
}
