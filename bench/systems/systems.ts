/** The measured systems: their HTTP requests, and checks of their answers. */

import { z } from 'zod';
import { PATHS } from '../../api/paths.js';
import type { Consistency } from '../../api/types.js';
import { ask, quorumkv, type ClusterNode, type Product } from './cluster.js';
import { base64, etcd } from './etcd.js';
import { nats } from './nats.js';
import type { Protocol } from './connection.js';
import { KEY_PLACEHOLDER, keyAt, type Data, type RequestTemplate, type Workload } from '../load/workloads.js';
import { zookeeper } from './zookeeper.js';

/** Systems with an HTTP API, which every benchmark can measure. */
export const PEERS = ['etcd'] as const;
/** Those that `bench/load/socket-load.ts` calls over their own protocols. */
const SOCKET_PEERS = Object.freeze({ zookeeper, nats });
/** `classic-level` is quorumkv with that storage engine. */
export const ALL_PEERS = Object.freeze(['etcd', 'zookeeper', 'nats', 'classic-level'] as const);
export type PeerName = (typeof ALL_PEERS)[number];
export type SystemName = 'quorumkv' | PeerName;

export interface System {
  readonly name: SystemName;
  readonly product: Product;
  /** For one connection; absent: HTTP. */
  readonly protocol?: () => Protocol;
  /** Encoding of keys in requests. */
  readonly keyEncoding: 'plain' | 'base64';
  /** The smallest answer to a read that can contain the value. */
  readonly responseBytesMin: (valueBytes: number) => number;
  readonly put: (data: Data) => RequestTemplate;
  /** Undefined if the system has no comparable request. */
  readonly get: (workload: Workload) => RequestTemplate | undefined;
  /** Sets the keys from `first` to before `end` in one request. */
  readonly load: (first: number, end: number, data: Data) => RequestTemplate;
  /** The maximum number of keys in such a request. */
  readonly loadMax: number;
  /** The value in the answer to a read. */
  readonly valueOf: (answer: string) => string | undefined;
  /** The position of a node in the common log. */
  readonly position: (node: ClusterNode) => Promise<number>;
  /** A number that grows by at least one with every write that a node has applied. */
  readonly revision: (node: ClusterNode) => Promise<number>;
}

const CONSISTENCIES: Readonly<Record<Workload, Consistency>> = {
  put: 'linearizable',
  get: 'linearizable',
  lease: 'lease',
  stale: 'stale',
  mix: 'linearizable',
  'sdk-put': 'linearizable',
  'sdk-get': 'linearizable',
};

const quorumkvEntry = z.object({ value: z.string() });
const quorumkvStatus = z.object({ lastApplied: z.number() });

function quorumkvSystem(program?: readonly string[], settings?: object): System {
  return {
    name: 'quorumkv',
    product: quorumkv(program, settings),
    keyEncoding: 'plain',
    responseBytesMin: (valueBytes) => valueBytes,
    put: ({ value }) => ({
      method: 'POST',
      path: PATHS.set,
      body: JSON.stringify({ key: KEY_PLACEHOLDER, value }),
    }),
    get(workload) {
      const consistency = CONSISTENCIES[workload];
      const suffix = consistency === 'linearizable' ? '' : `&consistency=${consistency}`;
      return { method: 'GET', path: `${PATHS.get}?key=${KEY_PLACEHOLDER}${suffix}` };
    },
    load: (first, end, { value }) => ({
      method: 'POST',
      path: PATHS.txn,
      body: JSON.stringify({
        checks: [],
        ops: range(first, end).map((index) => ({ op: 'set', key: keyAt(index), value })),
      }),
    }),
    loadMax: 500,
    valueOf: (answer) => quorumkvEntry.parse(JSON.parse(answer)).value,
    async position(node) {
      return quorumkvStatus.parse(JSON.parse(await askWithRetries(node, PATHS.status))).lastApplied;
    },
    async revision(node) {
      // Concurrent writes may share a revision.
      const text = await askWithRetries(node, PATHS.metrics);
      const count = /^kv_commands_applied_total (\d+)$/m.exec(text)?.[1];
      if (count === undefined) throw new Error('the metric kv_commands_applied_total is missing');
      return Number(count);
    },
  };
}

/** A server may need several attempts just after a load. */
const ATTEMPTS = 5;

async function askWithRetries(node: ClusterNode, where: string, body?: string): Promise<string> {
  let reason = '';
  for (let attempt = 1; attempt <= ATTEMPTS; attempt += 1) {
    const { ok, text } = await ask(node, where, body);
    if (ok) return text;
    reason = text;
  }
  throw new Error(`${node.id} did not answer ${where}: ${reason}`);
}

const etcdRange = z.object({
  header: z.object({ revision: z.string().transform(Number) }),
  kvs: z.array(z.object({ value: z.string() })).optional(),
});
const RANGE = '/v3/kv/range';

const etcdSystem: System = {
  name: 'etcd',
  product: etcd,
  keyEncoding: 'base64',
  responseBytesMin: (valueBytes) => Math.ceil(valueBytes / 3) * 4,
  put: ({ value }) => ({
    method: 'POST',
    path: '/v3/kv/put',
    body: JSON.stringify({ key: PLACEHOLDER_BASE64, value: base64(value) }),
  }),
  get(workload) {
    if (workload === 'lease') return undefined;
    const serializable = CONSISTENCIES[workload] === 'stale' ? { serializable: true } : {};
    return {
      method: 'POST',
      path: RANGE,
      body: JSON.stringify({ key: PLACEHOLDER_BASE64, ...serializable }),
    };
  },
  load(first, end, { value }) {
    const value64 = base64(value);
    const success = range(first, end).map((index) => ({
      requestPut: { key: base64(keyAt(index)), value: value64 },
    }));
    return { method: 'POST', path: '/v3/kv/txn', body: JSON.stringify({ success }) };
  },
  // etcd's default for --max-txn-ops.
  loadMax: 128,
  valueOf(answer) {
    const [entry] = etcdRange.parse(JSON.parse(answer)).kvs ?? [];
    return entry && Buffer.from(entry.value, 'base64').toString();
  },
  position: (node) => etcdSystem.revision(node),
  async revision(node) {
    const text = await askWithRetries(node, RANGE, JSON.stringify({ key: base64('none') }));
    return etcdRange.parse(JSON.parse(text)).header.revision;
  },
};

/** These systems serve reads from the local state of a node, like quorumkv's `stale` reads. */
function socketSystem(name: keyof typeof SOCKET_PEERS): System {
  const { product, protocol, revision } = SOCKET_PEERS[name];
  return {
    name,
    product,
    protocol,
    revision,
    position: revision,
    keyEncoding: 'plain',
    responseBytesMin: (valueBytes) => valueBytes,
    put: ({ value }) => ({ method: 'POST', path: KEY_PLACEHOLDER, body: value }),
    get: (workload) =>
      workload === 'put' || workload === 'stale' ? { method: 'GET', path: KEY_PLACEHOLDER } : undefined,
    load: (first, _end, { value }) => ({ method: 'PUT', path: keyAt(first), body: value }),
    loadMax: 1,
    valueOf: (answer) => answer,
  };
}

/** The encoded placeholder of a key, without padding. */
const PLACEHOLDER_BASE64 = '~'.repeat((KEY_PLACEHOLDER.length / 3) * 4);

/** `program` and `settings` apply to the servers of quorumkv, as in {@link quorumkv}. */
export function getSystem(name: SystemName, program?: readonly string[], settings?: object): System {
  if (name === 'quorumkv') return quorumkvSystem(program, settings);
  if (name === 'classic-level')
    return { ...quorumkvSystem(program, { ...settings, storage: { engine: name } }), name };
  return name === 'etcd' ? etcdSystem : socketSystem(name);
}

/** The request for one key. */
export function withKey(
  { keyEncoding }: Pick<System, 'keyEncoding'>,
  template: RequestTemplate,
  key: string,
): RequestTemplate {
  const [placeholder, name] =
    keyEncoding === 'base64' ? [PLACEHOLDER_BASE64, base64(key)] : [KEY_PLACEHOLDER, key];
  const { method, path, body } = template;
  return {
    method,
    path: path.replace(placeholder, name),
    ...(body !== undefined && { body: body.replace(placeholder, name) }),
  };
}

function range(first: number, end: number): number[] {
  return Array.from({ length: end - first }, (_, at) => first + at);
}
