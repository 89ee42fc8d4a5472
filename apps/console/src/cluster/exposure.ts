/** Finds out whether other machines can reach the cluster. */

import type { MemberStatus } from '../../../../api/types.js';

const LOOPBACK = /^(?:(?:[^:]+\.)?localhost|127(?:\.\d+){3}|\[::1\])(?::\d+)?$/i;

/**
 * An address that is not on the loopback interface, if there is one. A node that listens on all
 * interfaces advertises its host name.
 *
 * @param pageHost where the browser has reached the console
 */
export function findNetworkAddress(
  members: readonly Partial<Pick<MemberStatus, 'http' | 'etcd' | 'rpc' | 'raft'>>[],
  pageHost: string,
): string | undefined {
  return [...members.flatMap(({ http, etcd, rpc, raft }) => [http, etcd, rpc, raft]), pageHost].find(
    (address) => address !== undefined && !LOOPBACK.test(address),
  );
}
