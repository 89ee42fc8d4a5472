/** Opens persistent connections: an HTTP/1.1 upgrade (RFC 9110 §7.8) on the path of `POST /rpc`. */

import { request as httpRequest, type IncomingMessage, type RequestOptions } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { PATHS } from '../../../api/paths.js';
import { HEADERS } from '../../../api/types.js';
import { readAddress } from '../../../configs/address.js';
import { messageOf } from '../../../configs/problem.js';
import { bearer } from '../../common/bearer.js';
import { findCallerFaults } from '../../common/certificate-faults.js';
import {
  type Credentials,
  OLD_SECRETS,
  PEER_REMEDIES,
  SECRET_MISSING,
  secretsOf,
} from '../../common/credentials.js';
import { Channel, type ChannelOptions } from './channel.js';
import { ChannelError } from './errors.js';
import { resolveHost } from './resolve-host.js';

/** Incremented when nodes of the previous version would not understand the protocol. */
export const PROTOCOL_VERSION = 3;

const PROTOCOL_NAME = 'quorumkv-rpc';

/**
 * The name of the protocol in `Upgrade` (RFC 9110 §7.8). It contains the version, so that
 * incompatible nodes do not connect.
 */
export const RPC_PROTOCOL = `${PROTOCOL_NAME}/${PROTOCOL_VERSION}`;

/** Whether `protocol` is ours, in any version. */
export function isOurProtocol(protocol: string | undefined): boolean {
  return protocol?.toLowerCase().split('/', 1)[0] === PROTOCOL_NAME;
}

export interface ConnectOptions extends ChannelOptions {
  /** The limit for connecting and agreeing on the protocol, once the name is resolved. */
  readonly connectTimeoutMs: number;
  readonly credentials: Credentials;
  /**
   * Called repeatedly while the connection shows the previous peer secret. The other side will
   * refuse it when that secret ends, so the caller should move to a new connection before.
   */
  readonly onOldSecret?: (channel: Channel) => void;
}

/**
 * Opens a channel to `address`. The name is resolved each time, since its addresses may change.
 * Rejects with a `ChannelError` (`never-sent`) that contains the reason.
 */
export async function connectChannel(address: string, options: ConnectOptions): Promise<Channel> {
  const secrets = secretsOf(options.credentials);
  if (secrets.length === 0) throw new ChannelError('never-sent', SECRET_MISSING);
  const target = readAddress(address);
  if (!target.ok) throw new ChannelError('never-sent', `${address}: is not host:port`);
  const resolved = await resolveHost(target.value.host).catch((cause: unknown) => {
    throw new ChannelError('never-sent', `${address}: ${messageOf(cause)}`, { cause });
  });
  return connectWith(secrets, address, { ...target.value, ...resolved }, options);
}

function connectWith(
  [secret, ...others]: ReturnType<typeof secretsOf>,
  address: string,
  target: RequestOptions,
  options: ConnectOptions,
): Promise<Channel> {
  const { connectTimeoutMs, credentials } = options;
  return new Promise((resolve, reject) => {
    const fail = (message: string, cause?: unknown): void =>
      reject(new ChannelError('never-sent', `${address}: ${message}`, { cause }));
    const headers = { Connection: 'Upgrade', Upgrade: RPC_PROTOCOL, ...bearer(secret) };
    const asked = { ...target, path: PATHS.rpc, agent: false, headers };
    const { tls } = credentials;
    const request = tls === undefined ? httpRequest(asked) : httpsRequest({ ...asked, ...tls });
    const timer = setTimeout(
      () => request.destroy(new Error(`connection timed out after ${connectTimeoutMs} ms`)),
      connectTimeoutMs,
    );
    request.on('upgrade', (response, socket, head) => {
      clearTimeout(timer);
      if (response.headers.upgrade?.toLowerCase() === RPC_PROTOCOL) {
        const channel = new Channel(socket, head, options);
        const check = setInterval(() => {
          if (secret !== credentials.peerSecret) options.onOldSecret?.(channel);
        }, OLD_SECRETS.checkEveryMs).unref();
        void channel.closed.then(() => clearInterval(check));
        resolve(channel);
        return;
      }
      socket.destroy();
      fail(`upgraded to "${response.headers.upgrade ?? ''}" instead of ${RPC_PROTOCOL}`);
    });
    request.on('response', (response) => {
      clearTimeout(timer);
      request.destroy();
      // The other node may not have the new secret yet.
      if (response.statusCode === 401 && others.length > 0)
        resolve(connectWith(others, address, target, options));
      else fail(refusalIn(response, credentials));
    });
    request.on('error', (error: NodeJS.ErrnoException) => {
      clearTimeout(timer);
      fail(reasonOf(error), error);
    });
    request.end();
  });
}

function reasonOf(error: NodeJS.ErrnoException): string {
  if (error.code === 'EPROTO' && error.message.includes('wrong version number'))
    return 'does not use TLS, but this node does: set tls on every node, and restart them';
  // If the name has several addresses, this is an AggregateError, which has only a code.
  return error.message === '' ? (error.code ?? error.name) : error.message;
}

export const CREDENTIALS_REJECTED = "rejected this node's credentials";

/** Why the other side has refused the upgrade. */
function refusalIn({ statusCode = 0, headers }: IncomingMessage, { tls }: Credentials): string {
  if (statusCode === 401) {
    const [fault] = tls === undefined ? [] : findCallerFaults(tls);
    return `${CREDENTIALS_REJECTED}: ${fault?.text ?? "set the same auth.peerSecret on every node, and check that every node's certificate is currently valid and trusted by tls.caFile"}`;
  }
  if (isOurProtocol(headers.upgrade))
    return `speaks ${headers.upgrade ?? ''}, not ${RPC_PROTOCOL}: run the same release on both`;
  if ([HEADERS.cluster, HEADERS.revision].some((name) => name.toLowerCase() in headers))
    return "is a node's HTTP address (httpAddr), which serves only clients; nodes join and forward requests at its rpcAddr";
  if (statusCode === 403)
    return `has no credentials, so it accepts only nodes on its own machine: ${PEER_REMEDIES}`;
  return `did not upgrade the connection to ${RPC_PROTOCOL} (it returned ${statusCode}), as the rpcAddr or raft.bindAddr of a running node would`;
}
