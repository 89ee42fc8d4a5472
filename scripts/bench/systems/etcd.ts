/** The etcd installed on this machine, with default settings, for comparison. */

import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { z } from 'zod';
import { ROOT, ask, type Product } from '../../launcher/cluster.js';

const COMMAND = 'etcd';
const RANGE = '/v3/kv/range';

/** The installed version; undefined without one. */
export function etcdVersion(): string | undefined {
  const { stdout, error } = spawnSync(COMMAND, ['--version'], { encoding: 'utf8' });
  if (error !== undefined) return undefined;
  return /etcd Version: (\S+)/.exec(stdout)?.[1];
}

export function checkEtcdVersion(): void {
  const version = etcdVersion();
  if (version === undefined || /^3\.[0-4]\./.test(version)) {
    const found = version === undefined ? 'no etcd' : `etcd ${version}`;
    throw new Error(`the PATH has ${found}, and 3.5 or later is needed; .ci/install-etcd DIR installs it`);
  }
}

const status = z.object({ leader: z.string().optional(), header: z.object({ member_id: z.string() }) });

/** Uses two of the three addresses of each node. */
export const etcd: Product = {
  name: 'etcd',
  command(self, peers, directory) {
    const flags = {
      name: self.id,
      'data-dir': path.join(directory, self.id),
      'listen-client-urls': `http://${self.http}`,
      'advertise-client-urls': `http://${self.http}`,
      'listen-peer-urls': `http://${self.raft}`,
      'initial-advertise-peer-urls': `http://${self.raft}`,
      'initial-cluster': peers.map(({ id, raft }) => `${id}=http://${raft}`).join(','),
      'initial-cluster-state': 'new',
      // Logging is not measured, and would slow it down.
      'log-level': 'error',
      logger: 'zap',
    };
    return [COMMAND, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)];
  },
  ...createEtcdChecks(ask),
};

export function createEtcdChecks(askNode: typeof ask): Pick<Product, 'notReady' | 'leads'> {
  return {
    async notReady(node) {
      // A linearizable read needs a leader and a majority.
      const { ok, text } = await askNode(node, RANGE, JSON.stringify({ key: base64('ready') }));
      return ok ? undefined : text;
    },
    async leads(node) {
      const { ok, text } = await askNode(node, '/v3/maintenance/status', '{}');
      if (!ok) return false;
      const { leader, header } = status.parse(JSON.parse(text));
      return leader === header.member_id;
    },
  };
}

/** `GRPC_FAST_PATH=false` gives `etcd.fastPath: false` to the nodes of tests and benchmarks. */
export const usesGrpcFastPath = z
  .stringbool({ error: 'set GRPC_FAST_PATH to true or false' })
  .parse(process.env['GRPC_FAST_PATH'] ?? 'true');

/** quorumkv, serving etcd's API at the `http` addresses. */
export const quorumkvAsEtcd: Product = {
  ...etcd,
  name: 'quorumkv',
  command(self, peers, directory) {
    const file = path.join(directory, `${self.id}.json`);
    const config = {
      // Needed for `auth enable`.
      auth: { peerSecret: 'only-for-this-cluster' },
      httpAddr: self.rpc,
      rpcAddr: self.rpc,
      etcd: { addr: self.http, fastPath: usesGrpcFastPath },
      raft: { nodeID: self.id, bindAddr: self.raft, dataDir: path.join(directory, self.id) },
      cluster: { name: 'bench', peers: peers.map(({ id, raft, rpc }) => ({ id, raft, rpc, http: rpc })) },
    };
    writeFileSync(file, JSON.stringify(config));
    return [process.execPath, ...process.execArgv, path.join(ROOT, 'bin/kv-server.js'), '--config', file];
  },
};

/** Encodes keys and values for etcd's JSON gateway. */
export function base64(text: string): string {
  return Buffer.from(text).toString('base64');
}
