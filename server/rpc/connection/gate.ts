/** Authenticates calls of other nodes, before any of their content is read. */

import type { IncomingMessage } from 'node:http';
import { TLSSocket } from 'node:tls';
import { digestOf, digestOfBearer, isSame } from '../../common/bearer.js';
import { lacksClientAuth } from '../../common/certificate-faults.js';
import { deriveAddressToken, secretsOf, type Credentials } from '../../common/credentials.js';
import { throttledWarn } from '../../common/throttled-warn.js';
import type { Logger } from './rpc-server.js';

/** Names the credential that a call lacks; undefined if the call is accepted. */
export type PeerGate = (request: Pick<IncomingMessage, 'headers' | 'socket'>) => string | undefined;

/**
 * Uses the current credentials for each call. Refusals are logged. A persistent connection passes
 * the request that opened it for each of its calls, which is cheap while its secret is valid.
 *
 * @param raftAddress the one that this node advertises; see `deriveAddressToken`
 */
export function peerGate(credentials: Credentials, logger: Pick<Logger, 'warn'>, raftAddress = ''): PeerGate {
  const warn = throttledWarn(logger);
  const admittedWith = new WeakMap<object, string | undefined>();
  const missingCredential: PeerGate = (request) => {
    const taken = secretsOf(credentials);
    if (admittedWith.has(request) && taken.includes(admittedWith.get(request))) return undefined;
    const { tls } = credentials;
    if (tls?.ca !== undefined && !hasCertificate(request.socket))
      return lacksClientAuth(request.socket)
        ? 'certificate with the extended key usage clientAuth'
        : 'certificate trusted by tls.caFile';
    const shown = digestOfBearer(request);
    const isShown = (token: string): boolean => shown !== undefined && isSame(shown, digestOf(token));
    const at = taken.findIndex(
      (secret) =>
        secret === undefined ||
        isShown(secret) ||
        (raftAddress !== '' && isShown(deriveAddressToken(secret, raftAddress))),
    );
    if (at < 0) return 'valid auth.peerSecret for this cluster';
    admittedWith.set(request, taken[at]);
    return undefined;
  };
  return (request) => {
    const lacking = missingCredential(request);
    if (lacking !== undefined)
      warn({ remote: request.socket.remoteAddress, lacking }, 'a call between nodes was refused');
    return lacking;
  };
}

/**
 * Node.js marks resumed TLS 1.3 sessions as `authorized` even if the client never sent a
 * certificate, so this checks the certificate itself.
 */
function hasCertificate(socket: IncomingMessage['socket']): boolean {
  return socket instanceof TLSSocket && socket.authorized && socket.getPeerX509Certificate() !== undefined;
}
