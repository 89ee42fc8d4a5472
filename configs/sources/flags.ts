/**
 * Settings from the command line: `kv-server --id n1 --listen 127.0.0.1:9101 --peers
 * n1=127.0.0.1:9101,… --data-dir D`.
 */

import type { Overrides } from './environment.js';
import { splitList } from './peers.js';
import { pathOf } from '../problem.js';

/** The options; the environment, the file and the defaults provide the rest. */
export interface Flags {
  /** The node's id. */
  readonly id?: string | undefined;
  /** One address for all three ports. */
  readonly listen?: string | undefined;
  /** `n1=127.0.0.1:9101,n2=host:9102`, or `id=raft|rpc|http` for separate addresses. */
  readonly peers?: string | undefined;
  /** RPC addresses of members of a running cluster, instead of `peers`. */
  readonly join?: string | undefined;
  readonly dataDir?: string | undefined;
}

export function flagOverrides({ id, listen, peers, join, dataDir }: Flags): Overrides {
  const given = [
    ['--id', 'raft.nodeID', id],
    ['--listen', 'rpcAddr', listen],
    ['--listen', 'httpAddr', listen],
    ['--listen', 'raft.bindAddr', listen],
    ['--data-dir', 'raft.dataDir', dataDir],
    ['--join', 'cluster.join', join === undefined ? undefined : splitList(join)],
  ] as const;
  // A node that joins has no initial voters, so `--join` empties the list.
  const [flag, value] = peers === undefined ? ['--join', join && ''] : ['--peers', peers];
  return {
    overrides: given.flatMap(([option, setting, text]) =>
      text === undefined ? [] : [{ path: pathOf(setting), value: text, from: `command line ${option}` }],
    ),
    problems: [],
    peers:
      value === undefined
        ? undefined
        : { path: pathOf('cluster.peers'), value, from: `command line ${flag}`, areUrls: false },
  };
}
