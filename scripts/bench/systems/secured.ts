/**
 * quorumkv and etcd as docs/operations/production.md sets a cluster up: TLS for clients, mutual TLS
 * between nodes, and a user whose role may write one prefix.
 */

import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { Etcd3, type IOptions } from 'etcd3';
import { KVClient, type KVClientOptions } from 'quorumkv-client';
import { PATHS } from '../../../api/paths.js';
import { parseAddress } from '../../../configs/address.js';
import {
  type ask,
  type Cluster,
  type NodeAddresses,
  type Product,
  quorumkv,
} from '../../launcher/cluster.js';
import { messageOf } from '../command.js';
import { createEtcdChecks, etcd } from './etcd.js';

const USER = 'app';
const ASK_TIMEOUT_MS = 2000;
const NEW_CERTIFICATE = 'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 1'.split(' ');
const CA_USAGE = ['-addext', 'keyUsage=critical,keyCertSign,cRLSign'];

const createSecret = (): string => randomBytes(32).toString('hex');

/** A certificate authority, with its files in one folder. It needs OpenSSL 3. */
export class Authority {
  readonly pem: string;
  readonly #folder: string;

  constructor(folder: string) {
    this.#folder = folder;
    this.pem = readFileSync(this.#create('ca', CA_USAGE).certFile, 'utf8');
  }

  /** The files of a node, in the form of the setting `tls`. */
  issue({ id, http }: NodeAddresses) {
    const extensions = [
      // etcd also compares the address that a peer calls from.
      `subjectAltName=IP:${parseAddress(http).host},IP:127.0.0.1`,
      'basicConstraints=CA:FALSE',
      'extendedKeyUsage=serverAuth,clientAuth',
    ].flatMap((extension) => ['-addext', extension]);
    const files = this.#create(`${id}-${parseAddress(http).port}`, [
      '-CA',
      'ca.pem',
      '-CAkey',
      'ca.key',
      ...extensions,
    ]);
    return { ...files, caFile: path.resolve(this.#folder, 'ca.pem') };
  }

  #create(name: string, flags: readonly string[]) {
    const [certFile, keyFile] = [
      path.resolve(this.#folder, `${name}.pem`),
      path.resolve(this.#folder, `${name}.key`),
    ];
    const files = ['-subj', `/CN=${name}`, '-out', certFile, '-keyout', keyFile];
    execFileSync('openssl', [...NEW_CERTIFICATE, ...files, ...flags], { cwd: this.#folder, stdio: 'pipe' });
    return { certFile, keyFile };
  }
}

function createAsk({ pem }: Authority, headers = {}): typeof ask {
  return async ({ http }, where, body) => {
    const method = body === undefined ? 'GET' : 'POST';
    const options = { method, headers, ca: pem, agent: false, signal: AbortSignal.timeout(ASK_TIMEOUT_MS) };
    try {
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request(`https://${http}${where}`, options, resolve).on('error', reject).end(body);
      });
      return { ok: response.statusCode === 200, text: await text(response) };
    } catch (error) {
      return { ok: false, text: messageOf(error) };
    }
  };
}

export interface Secured<Options> {
  readonly product: Product;
  /** Resolves with the options of a client that may write only under this prefix. */
  createUser(cluster: Cluster, prefix: string): Promise<Options>;
}

/** `program` and `settings` are those of `quorumkv`. The result's `ask` has an admin's rights. */
export function secureQuorumkv(
  authority: Authority,
  program?: readonly string[],
  settings: object = {},
): Secured<KVClientOptions> & { readonly ask: typeof ask } {
  const token = createSecret();
  const admin = { name: 'admin', sha256: createHash('sha256').update(token).digest('hex'), rights: 'admin' };
  const auth = { peerSecret: createSecret(), clients: [admin] };
  const askNode = createAsk(authority, { authorization: `Bearer ${token}` });
  return {
    ask: askNode,
    product: {
      name: 'quorumkv',
      command: (self, ...rest) =>
        quorumkv(program, { ...settings, auth, tls: authority.issue(self) }).command(self, ...rest),
      notReady: (node) => askNode(node, PATHS.readyz).then((answer) => (answer.ok ? undefined : answer.text)),
      leads: async (node) => (await askNode(node, PATHS.status)).text.includes('"isLeader":true'),
    },
    async createUser({ nodes }, prefix) {
      const options = { endpoints: nodes.map(({ http }) => `https://${http}`), tls: { ca: authority.pem } };
      const kv = new KVClient({ ...options, auth: { token } });
      try {
        await kv.auth.setRole(USER, { rules: [{ prefix, right: 'write' }] });
        await kv.auth.setUser(USER, { roles: [USER] });
        return { ...options, auth: { token: (await kv.auth.createToken(USER)).token } };
      } finally {
        await kv.close();
      }
    },
  };
}

/**
 * etcd keeps its simple tokens, which cost a look-up for each call, where a JWT costs the check of
 * a signature. `etcd3` sends the password once, and keeps the token.
 */
export function secureEtcd(authority: Authority): Secured<IOptions> {
  return {
    product: {
      name: etcd.name,
      command(self, ...rest) {
        const { certFile, keyFile, caFile } = authority.issue(self);
        return [
          ...etcd.command(self, ...rest).map((flag) => flag.replaceAll('http://', 'https://')),
          ...['', 'peer-'].flatMap((side) => [
            `--${side}cert-file=${certFile}`,
            `--${side}key-file=${keyFile}`,
          ]),
          `--peer-trusted-ca-file=${caFile}`,
          '--peer-client-cert-auth',
        ];
      },
      ...createEtcdChecks(createAsk(authority)),
    },
    async createUser(cluster, prefix) {
      const credentials = { rootCertificate: Buffer.from(authority.pem) };
      const options = { hosts: `https://${(await cluster.leader()).http}`, credentials };
      const [client, password] = [new Etcd3(options), createSecret()];
      try {
        const role = await client.role(USER).create();
        await role.grant({ permission: 'Readwrite', range: client.range({ prefix }) });
        await (await client.user(USER).create(password)).addRole(role);
        await (await client.user('root').create(createSecret())).addRole('root');
        await client.auth.authEnable();
        return { ...options, auth: { username: USER, password } };
      } finally {
        client.close();
      }
    },
  };
}
