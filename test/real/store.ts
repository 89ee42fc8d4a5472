/**
 * The store below other people's programs. `REAL_STORE=etcd` runs the same checks on etcd, which
 * shows that they expect the right thing.
 */

import { readFileSync, writeFileSync } from 'node:fs';
import { Agent } from 'node:https';
import path from 'node:path';
import { got } from 'got';
import { ROOT, type Cluster, type NodeAddresses, type Product } from '../../scripts/launcher/cluster.js';
import { clusterUse } from '../../scripts/bench/probes/processes.js';
import { base64, usesGrpcFastPath } from '../../scripts/bench/systems/etcd.js';
import { certificates } from '../support/certificates.js';
import { SHORT_LIVED_NODE_FLAGS } from '../support/server-process.js';
import type { Scope } from '../support/shared-fixture.js';
import { messageOf } from '../support/wait-for.js';
import { toFlags } from './daemon.js';
import { etcd, quorumkvAsEtcd, startThreeNodes } from './etcd-products.js';
import { run, temporaryFolder, type Command } from './programs.js';

const TOKEN = 'only-for-this-test';
/** The common name of the client certificate, as kubeadm issues it. */
const USER = 'kube-apiserver-etcd-client';
const CALL_MS_MAX = 60_000;
const PROBE_MS_MAX = 2000;

export const productUnderTest = chooseProduct(process.env['REAL_STORE'] ?? 'quorumkv');

function chooseProduct(name: string): Product {
  const product = [quorumkvAsEtcd, etcd].find((known) => known.name === name);
  if (product === undefined) throw new Error(`REAL_STORE is "${name}"; set it to quorumkv or etcd`);
  return product;
}

/** `REAL_SCALE=0.1` makes the data of the tests a tenth of its full size. */
export function scaled(count: number): number {
  const scale = Number(process.env['REAL_SCALE'] ?? 1);
  if (!(scale > 0)) throw new Error('REAL_SCALE must be a positive number, such as 0.1');
  return Math.ceil(count * scale);
}

/** PEM files: of the authority, of the servers, and of a client. */
export interface TlsFiles {
  readonly ca: string;
  readonly serverCert: string;
  readonly serverKey: string;
  readonly clientCert: string;
  readonly clientKey: string;
}

export async function createTlsFiles(t: Scope, hosts?: readonly string[]): Promise<TlsFiles> {
  const { caFile, certFile, keyFile, issue } = await certificates(t, hosts && { hosts });
  const folder = temporaryFolder(t);
  const files = { clientCert: path.join(folder, 'client.crt'), clientKey: path.join(folder, 'client.key') };
  const { cert, key } = await issue(USER);
  writeFileSync(files.clientCert, cert);
  writeFileSync(files.clientKey, key);
  return { ca: caFile, serverCert: certFile, serverKey: keyFile, ...files };
}

/** Three nodes with the API of etcd. */
export interface Store {
  readonly cluster: Cluster;
  /** The URLs of the etcd API. */
  readonly urls: readonly string[];
  /** Runs `kv` as an administrator, if the store is quorumkv. */
  readonly kv: Command;
  /** Calls the JSON gateway of the first node. */
  call<T>(route: string, body: object): Promise<T>;
  /** The CPU time of the running nodes together. */
  cpuSeconds(): number;
}

/** With `tls`, the nodes admit only clients with a certificate. */
export async function startStore(t: Scope, product: Product, tls?: TlsFiles): Promise<Store> {
  const agent = new Agent({
    keepAlive: true,
    ...(tls && {
      ca: readFileSync(tls.ca),
      cert: readFileSync(tls.clientCert),
      key: readFileSync(tls.clientKey),
    }),
  });
  t.teardown(() => agent.destroy());
  const urlOf = ({ http }: NodeAddresses): string => `${tls === undefined ? 'http' : 'https'}://${http}`;
  const hasUsers = tls !== undefined && product !== etcd;
  const headers = hasUsers ? { authorization: TOKEN } : {};
  const call: Call = (node, route, json, request) =>
    got.post(urlOf(node) + route, { json, headers, agent: { https: agent }, timeout: { request } }).json();
  const cluster = await startThreeNodes(t, tls === undefined ? product : withTls(product, tls, call));
  const endpoints = cluster.nodes.map(({ rpc }) => rpc).join(',');
  const access =
    tls === undefined ? {} : { token: TOKEN, ca: tls.ca, cert: tls.clientCert, key: tls.clientKey };
  const kv = [process.execPath, path.join(ROOT, 'bin/kv.js'), ...toFlags({ endpoints, ...access })];
  if (hasUsers) await run(ROOT, [...kv, 'auth', 'users', 'set', USER, '--roles', 'admin']);
  return {
    cluster,
    kv,
    urls: cluster.nodes.map(urlOf),
    call: (route, body) => call(cluster.nodes[0]!, route, body, CALL_MS_MAX),
    cpuSeconds: () => clusterUse(cluster).cpuSeconds,
  };
}

type Call = <T>(node: NodeAddresses, route: string, body: object, timeoutMs: number) => Promise<T>;

interface Status {
  readonly leader?: string;
  readonly header: { readonly member_id: string };
}

function withTls(product: Product, tls: TlsFiles, call: Call): Product {
  return {
    name: product.name,
    command: product === etcd ? etcdCommand(tls) : quorumkvCommand(tls),
    notReady: (node) =>
      call(node, '/v3/kv/range', { key: base64('ready') }, PROBE_MS_MAX).then(() => undefined, messageOf),
    leads: (node) =>
      call<Status>(node, '/v3/maintenance/status', {}, PROBE_MS_MAX).then(
        ({ leader, header }) => leader === header.member_id,
        () => false,
      ),
  };
}

/**
 * All programs share one machine, and the default limits would measure its load: each timeout or
 * election is an error in the log of the API server. A killed leader is still replaced at once.
 */
const STALLS = { slowNodeTimeout: '1m', diskStallTimeout: '1m', loopStallTimeout: '1m' };

/** The settings of the guide in docs/operations/kubernetes.md, with longer time limits. */
function quorumkvCommand(tls: TlsFiles): Product['command'] {
  return (self, peers, directory) => {
    const file = path.join(directory, `${self.id}.json`);
    const config = {
      httpAddr: self.rpc,
      rpcAddr: self.raft,
      raft: { nodeID: self.id, bindAddr: self.raft, dataDir: path.join(directory, self.id), ...STALLS },
      http: { requestTimeout: '1m' },
      cluster: {
        name: 'kube',
        peers: peers.map(({ id, raft, rpc }) => ({ id, raft, rpc: raft, http: rpc })),
      },
      auth: {
        peerSecret: 'only-for-this-cluster',
        clients: [{ name: 'admin', token: TOKEN, rights: 'admin' }],
      },
      etcd: { addr: self.http, clientCertAuth: true, fastPath: usesGrpcFastPath },
      tls: { certFile: tls.serverCert, keyFile: tls.serverKey, caFile: tls.ca, clientCaFile: tls.ca },
    };
    writeFileSync(file, JSON.stringify(config));
    return [
      process.execPath,
      ...SHORT_LIVED_NODE_FLAGS,
      path.join(ROOT, 'bin/kv-server.js'),
      '--config',
      file,
    ];
  };
}

/** The flags that kubeadm gives to etcd. */
function etcdCommand(tls: TlsFiles): Product['command'] {
  return (self, peers, directory) => [
    ...etcd
      .command(self, peers, directory)
      .map((flag) => flag.replace('client-urls=http:', 'client-urls=https:')),
    ...toFlags({
      'cert-file': tls.serverCert,
      'key-file': tls.serverKey,
      'trusted-ca-file': tls.ca,
      'client-cert-auth': true,
      'experimental-watch-progress-notify-interval': '5s',
    }),
  ];
}
