/** The serving side of one port: `POST /rpc` and persistent connections, with the same methods. */

import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import { PATHS } from '../../../api/paths.js';
import { getAt } from '../../../configs/tree.js';
import type { Account } from '../../common/memory-budget.js';
import type { Identity } from '../../members/address-book.js';
import { Channel, type ChannelOptions } from './channel.js';
import { createRpcServer, errorAnswer, idOf, type Methods, type RpcServer } from './rpc-server.js';
import { endpointOf, type Endpoint } from './endpoint.js';
import { RPC_CODES, RpcError } from './errors.js';
import { LACKS_LOCAL_ADDRESS, type PeerGate } from './gate.js';
import { isOurProtocol, RPC_PROTOCOL } from './upgrade.js';

export interface RpcHostOptions extends Omit<ChannelOptions, 'server'> {
  readonly methods: Methods;
  /** Persistent connections; further ones are answered with 503. Default: 256. */
  readonly channelsMax?: number;
  /** Absent: no authentication. */
  readonly gate?: PeerGate;
  /** Who may still call with the previous peer secret. Default: nobody. */
  readonly isMember?: (who: Identity) => boolean;
}

export interface RpcHost {
  /** Answers the body of a `POST /rpc`; undefined: 204. */
  readonly post: Endpoint;
  /** @param offered the header `Upgrade`; accepted in any version of our protocol */
  accepts(offered: string): boolean;
  /** For the 'upgrade' event of the HTTP server. Never throws. */
  upgrade(request: IncomingMessage, socket: Duplex, head: Buffer, account?: Account): void;
  /** Closes all connections, and refuses new ones. */
  close(): void;
}

const CHANNELS_MAX = 256;

/**
 * How long a connection stays open once its credentials have ended. Its calls are refused
 * meanwhile, so that the caller knows that they were not executed, and can connect again.
 */
const REFUSING_MS = 1000;

export function createRpcHost(options: RpcHostOptions): RpcHost {
  const { methods, logger, gate, channelsMax = CHANNELS_MAX } = options;
  const server = createRpcServer(methods, logger);
  const channels = new Set<Channel>();
  let closing = false;

  /** The status for a request that is refused, with further header lines. */
  function refusal(request: IncomingMessage): string | undefined {
    if (closing || channels.size >= channelsMax) return '503 Service Unavailable';
    // Only the calls on a connection say who makes them.
    const lacking = gate?.(request, () => true);
    if (lacking === LACKS_LOCAL_ADDRESS) return '403 Forbidden';
    if (lacking !== undefined) return '401 Unauthorized\r\nWWW-Authenticate: Bearer';
    if (request.url?.split('?', 1)[0] !== PATHS.rpc) return '404 Not Found';
    const isOurs = request.headers.upgrade?.toLowerCase() === RPC_PROTOCOL;
    return isOurs ? undefined : `426 Upgrade Required\r\nUpgrade: ${RPC_PROTOCOL}`;
  }

  /** Serves the calls of a connection while the credentials that opened it are valid. */
  function serverFor(request: IncomingMessage): RpcServer {
    let closeTimer: NodeJS.Timeout | undefined;
    return (call, context) => {
      const lacking = gate?.(request, () => mayBeFromMember(call, options.isMember));
      if (lacking === undefined) return server(call, context);
      const why = `the connection has no ${lacking}`;
      closeTimer ??= setTimeout(() => context.channel?.close(why), REFUSING_MS).unref();
      return Promise.resolve(errorAnswer(idOf(call), new RpcError(why, RPC_CODES.handshake)));
    };
  }

  return {
    post: endpointOf(server),
    accepts: isOurProtocol,
    upgrade(request, socket, head, account) {
      // Without a listener, an 'error' event would end the process.
      socket.on('error', () => socket.destroy());
      const status = refusal(request);
      if (status !== undefined) {
        const answer = `HTTP/1.1 ${status}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`;
        socket.end(answer, () => socket.destroy());
        return;
      }
      socket.write(
        `HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: ${RPC_PROTOCOL}\r\n\r\n`,
      );
      account?.identifyAs('peer');
      // node:http always passes a `Socket`, although its types say `Duplex`.
      const channel = new Channel(
        socket as Socket,
        head,
        { ...options, server: serverFor(request) },
        account,
      );
      channels.add(channel);
      void channel.closed.then(() => channels.delete(channel));
    },
    close() {
      closing = true;
      for (const channel of channels) channel.close('this node is shutting down');
    },
  };
}

/** A call without a sender either follows an accepted `raft.hello`, or reads no keys. */
function mayBeFromMember(call: unknown, isMember: RpcHostOptions['isMember']): boolean {
  if (getAt(call, ['params', 'from']) === undefined) return true;
  const id = getAt(call, ['params', 'from', 'id']);
  const incarnation = getAt(call, ['params', 'from', 'incarnation']);
  return (
    typeof id === 'string' && typeof incarnation === 'string' && isMember?.({ id, incarnation }) === true
  );
}
