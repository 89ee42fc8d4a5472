/** Debian's ZooKeeper with default settings, for comparison. Each key is a node below the root. */

import { existsSync, mkdirSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import type { NodeAddresses, Product } from './cluster.js';
import { RESPONSE_TIMEOUT_MS, type Protocol, type SocketPeer } from './connection.js';

const JAR = '/usr/share/java/zookeeper.jar';

export const hasZookeeper = (): boolean => existsSync(JAR);

const product: Product = {
  name: 'zookeeper',
  command(self, peers, directory) {
    const dataDir = path.join(directory, self.id);
    const [host, port] = self.http.split(':');
    const numberOf = ({ id }: NodeAddresses): number => peers.findIndex((peer) => peer.id === id) + 1;
    const settings = {
      tickTime: 2000,
      initLimit: 10,
      syncLimit: 5,
      dataDir,
      clientPortAddress: host,
      clientPort: port,
      // Unlimited: all connections come from the same address.
      maxClientCnxns: 0,
      'admin.enableServer': false,
      ...Object.fromEntries(
        peers.map((peer) => [`server.${numberOf(peer)}`, `${peer.raft}:${peer.rpc.split(':')[1]}`]),
      ),
    };
    mkdirSync(dataDir, { recursive: true });
    writeFileSync(path.join(dataDir, 'myid'), `${numberOf(self)}`);
    const file = path.join(directory, `${self.id}.cfg`);
    writeFileSync(
      file,
      Object.entries(settings)
        .map(([name, value]) => `${name}=${value}\n`)
        .join(''),
    );
    return ['java', '-cp', JAR, 'org.apache.zookeeper.server.quorum.QuorumPeerMain', file];
  },
  async notReady(node) {
    const status = await statusOf(node);
    return status.includes('Mode: ') ? undefined : status;
  },
  leads: async (node) => /Mode: (leader|standalone)/.test(await statusOf(node)),
};

/** The answer to the command `srvr`; never rejects. */
async function statusOf({ http }: Pick<NodeAddresses, 'http'>): Promise<string> {
  const [host, port] = http.split(':');
  const socket = connect(Number(port), host);
  socket.setTimeout(RESPONSE_TIMEOUT_MS, () => socket.destroy(new Error('no answer')));
  socket.write('srvr');
  return text(socket).catch((error: unknown) => String(error));
}

/** A number takes four bytes and a bigint eight; strings and buffers are length-prefixed. */
function pack(...fields: readonly (number | bigint | string | Buffer)[]): Buffer {
  const parts = fields.flatMap((field) => {
    if (typeof field === 'string' || Buffer.isBuffer(field)) {
      const bytes = Buffer.from(field);
      return [pack(bytes.length), bytes];
    }
    const number = Buffer.alloc(typeof field === 'bigint' ? 8 : 4);
    if (typeof field === 'bigint') number.writeBigInt64BE(field);
    else number.writeInt32BE(field);
    return [number];
  });
  return Buffer.concat(parts);
}

const SESSION_TIMEOUT_MS = 30_000;
const [CREATE, GET_DATA, SET_DATA] = [1, 4, 5];
/** One entry: everybody may do everything. */
const OPEN_ACL = [1, 31, 'world', 'anyone'] as const;
/** Length, number of the request, zxid, error; then the fields of the answer. */
const [ERROR_AT, FIELDS_AT] = [16, 20];

const protocol: Protocol = {
  greeting: pack(pack(0, 0n, SESSION_TIMEOUT_MS, 0n, Buffer.alloc(16))),
  encode({ method, path: key, body = '' }) {
    const node = `/${key}`;
    if (method === 'GET') return pack(Buffer.concat([pack(1, GET_DATA, node), Buffer.from([0])]));
    if (method === 'POST') return pack(pack(1, SET_DATA, node, body, -1));
    return pack(pack(1, CREATE, node, body, ...OPEN_ACL, 0));
  },
  lengthOf: (received) => (received.length < 4 ? undefined : 4 + received.readInt32BE(0)),
  decode(message) {
    const error = message.readInt32BE(ERROR_AT);
    if (error !== 0) throw new Error(`ZooKeeper answers with the error ${error}`);
    const length = message.readInt32BE(FIELDS_AT);
    return message.toString('utf8', FIELDS_AT + 4, FIELDS_AT + 4 + length);
  },
};

export const zookeeper: SocketPeer = {
  product,
  protocol: () => protocol,
  async revision(node) {
    const zxid = /Zxid: 0x([0-9a-f]+)/.exec(await statusOf(node))?.[1];
    if (zxid === undefined) throw new Error(`${node.id} does not report its zxid`);
    // The upper 32 bits are the epoch.
    return Number(BigInt(`0x${zxid}`) & 0xffffffffn);
  },
};
