/**
 * Knows clients by what they show: the tokens of the configuration file (`auth.clients`), and the
 * users of the cluster.
 */

import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import type { Config } from '../../configs/config.js';
import { digestOf, isSame, tokenOfBearer } from '../common/bearer.js';
import { LoginTokens, isPassword, type HashedPassword } from './password.js';
import { type Principal, principalOf } from './principal.js';
import type { Users } from './users.js';

/** What of the configuration says who is known. */
export type AuthConfig = Pick<Config, 'auth'> & {
  readonly tls?: Pick<Config['tls'], 'clientCaFile'>;
};

interface Client {
  readonly digest: Buffer;
  readonly principal: Principal;
}

/** What a client shows; it may be looked at again while an answer goes on. */
export type Shown = Pick<IncomingMessage, 'headers'> & {
  readonly socket: { readonly remoteAddress?: string | undefined };
};

interface Stream {
  readonly request: Shown;
  /** Undefined: nobody had to show anything. */
  readonly principal: Principal | undefined;
  readonly end: () => void;
}

export class Authenticator {
  readonly #users: Users;
  #clients: readonly Client[] = [];
  #config: AuthConfig;
  #logins: LoginTokens;
  readonly #streams = new Set<Stream>();

  constructor(config: AuthConfig, users: Users) {
    this.#users = users;
    this.#config = config;
    this.#logins = new LoginTokens(config.auth.peerSecret);
    this.#clients = clientsOf(config);
    users.onChange = () => this.#endStreams();
  }

  /** Goes by another configuration. */
  reload(config: AuthConfig): void {
    const { peerSecret } = config.auth;
    if (peerSecret !== this.#config.auth.peerSecret) this.#logins = new LoginTokens(peerSecret);
    this.#config = config;
    this.#clients = clientsOf(config);
    this.#endStreams();
  }

  /** Whether clients must show who they are; else they may do everything. */
  get isRequired(): boolean {
    return this.#config.auth.clients.length > 0 || this.#users.isRequired;
  }

  /** Undefined: it shows nothing that is known here. */
  principalOf(request: Shown): Principal | undefined {
    const token = tokenOfBearer(request);
    if (token !== undefined) return this.#withToken(token);
    const takesCertificates = (this.#config.tls?.clientCaFile ?? '') !== '';
    const name = takesCertificates ? nameInCertificate(request.socket) : undefined;
    return name === undefined ? undefined : this.#users.byName(name);
  }

  /** A token for who shows a password, or a token in its place; undefined if that is wrong. */
  async login(name: string, password: string): Promise<string | undefined> {
    const known = this.#withToken(password);
    if (known !== undefined) return known.name === name ? password : undefined;
    const hashed = this.#passwordOf(name);
    const isRight = await isPassword(password, hashed);
    return isRight && hashed !== undefined ? this.#logins.create(name, hashed) : undefined;
  }

  #passwordOf(name: string): HashedPassword | undefined {
    return this.#users.users.get(name)?.record.password;
  }

  /**
   * Calls `end` once whoever asked has other rights than `principal` had, or none: so that an
   * answer that goes on for long ends with them. The result forgets it.
   */
  follow(request: Shown, principal: Principal | undefined, end: () => void): () => void {
    const stream = { request, principal, end };
    this.#streams.add(stream);
    return () => this.#streams.delete(stream);
  }

  #endStreams(): void {
    if (!this.isRequired) return;
    for (const stream of this.#streams) {
      const { request, principal, end } = stream;
      if (hasSameRights(this.principalOf(request), principal)) continue;
      this.#streams.delete(stream);
      end();
    }
  }

  #withToken(token: string): Principal | undefined {
    const digest = digestOf(token);
    const known = this.#withDigest(digest) ?? this.#users.byToken(digest);
    if (known !== undefined) return known;
    const name = this.#logins.nameOf(token, (user) => this.#passwordOf(user));
    return name === undefined ? undefined : this.#users.byName(name);
  }

  /** Compares with all of them, so that the time reveals nothing. */
  #withDigest(digest: Buffer): Principal | undefined {
    return this.#clients.reduce<Principal | undefined>(
      (found, client) => (isSame(digest, client.digest) ? client.principal : found),
      undefined,
    );
  }
}

/** The tokens of the configuration. Nodes ask each other for their status, with their secret. */
function clientsOf({ auth: { clients, peerSecret } }: AuthConfig): readonly Client[] {
  const peer = { digest: digestOf(peerSecret), principal: { ...principalOf('peer', 'read'), isPeer: true } };
  const named = clients.map(({ name, sha256, rights }) => {
    return { digest: Buffer.from(sha256, 'hex'), principal: principalOf(name, rights) };
  });
  return peerSecret === '' ? named : [...named, peer];
}

function hasSameRights(one: Principal | undefined, other: Principal | undefined): boolean {
  if (one === undefined || other === undefined) return false;
  return one.name === other.name && one.isAdmin === other.isAdmin && one.keys.equals(other.keys);
}

/** The common name of a certificate that the port's authority vouches for. */
function nameInCertificate(socket: object): string | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
  // A line each: `CN=alice`.
  return /^CN=(.*)$/m.exec(socket.getPeerX509Certificate()?.subject ?? '')?.[1];
}
