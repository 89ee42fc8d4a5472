/** Calls to other nodes' control planes: forwarded requests, and questions about the cluster. */

import type { NodeId } from '../../membership/configuration.js';
import { systemClock } from '../common/clock.js';
import type { Credentials } from '../common/credentials.js';
import { deadlineAfter, type Deadline } from '../common/deadline.js';
import type { Channel } from './connection/channel.js';
import type { Logger } from './connection/dispatch.js';
import { ChannelError, RPC_CODES, RpcError, rpcToServiceError } from './connection/errors.js';
import type { Attached } from './connection/frames.js';
import { connectChannel } from './connection/upgrade.js';
import { envelopeTo, type Roster } from './methods/identity.js';

export interface ControlClientOptions {
  readonly roster: Roster;
  /** The possible `host:port` of a node's control plane, which are tried in turn. */
  readonly addressesOf: (id: NodeId) => readonly string[];
  readonly logger: Logger;
  readonly credentials: Credentials;
}

export interface ControlClient {
  /**
   * Calls `method` of the node `id`, with this node's envelope added to `params`. `timeoutMs`
   * includes connecting. Rejects with `ServiceError` or `RpcError` (the other node's answer) or
   * `ChannelError` (no answer); see `outcomeOf`.
   */
  call(id: NodeId, method: string, params: object, timeoutMs: number, attached?: Attached): Promise<unknown>;
  /** Calls any node at `host:port`, with `params` unchanged, for when its id is not known yet. */
  callAddress(address: string, method: string, params: object, timeoutMs: number): Promise<unknown>;
  close(): void;
}

const CONNECT_TIMEOUT_MS = 1000;

/** Open connections; clusters have far fewer members. */
const CONNECTIONS_MAX = 64;

export function createControlClient(options: ControlClientOptions): ControlClient {
  const { roster, addressesOf } = options;
  /** By address. */
  const connections = new Map<string, Promise<Channel>>();
  let isClosed = false;

  async function connect(address: string): Promise<Channel> {
    if (isClosed) throw new ChannelError('never-sent', 'this node is shutting down');
    if (connections.size >= CONNECTIONS_MAX) {
      throw new ChannelError('never-sent', `${CONNECTIONS_MAX} connections are open already`);
    }
    return connectChannel(address, { ...options, connectTimeoutMs: CONNECT_TIMEOUT_MS });
  }

  /** The connection to `address`, shared by all calls; a failed or closed one is replaced. */
  function connectionTo(address: string): Promise<Channel> {
    const known = connections.get(address);
    if (known !== undefined) return known;
    const attempt = connect(address);
    connections.set(address, attempt);
    const forget = (): void => {
      if (connections.get(address) === attempt) connections.delete(address);
    };
    attempt.then((channel) => void channel.closed.then(forget), forget);
    return attempt;
  }

  async function callAddress(
    address: string,
    method: string,
    params: object,
    deadline: Deadline,
    attached?: Attached,
  ): Promise<unknown> {
    const channel = await deadline.race(connectionTo(address));
    if (channel === undefined) throw new ChannelError('never-sent', `${address}: no connection in time`);
    try {
      return await channel.request(method, params, Math.max(1, deadline.remainingMs()), attached);
    } catch (error) {
      throw rpcToServiceError(error);
    }
  }

  return {
    callAddress: (address, method, params, timeoutMs) =>
      callAddress(address, method, params, deadlineAfter(systemClock, timeoutMs)),
    async call(id, method, params, timeoutMs, attached) {
      const incarnation = roster.peerIncarnation(id);
      const addresses = [...new Set(addressesOf(id))];
      if (incarnation === undefined) throw new ChannelError('never-sent', `${id} is not known as a member`);
      const sent = { ...envelopeTo(roster, { id, incarnation }), ...params };
      const deadline = deadlineAfter(systemClock, timeoutMs);
      let fault: unknown = new ChannelError('never-sent', `no address is known for ${id}`);
      for (const address of addresses) {
        try {
          return await callAddress(address, method, sent, deadline, attached);
        } catch (error) {
          if (!isNotThere(error)) throw error;
          fault = error;
        }
      }
      throw fault;
    },
    close() {
      isClosed = true;
      for (const attempt of connections.values()) {
        attempt.then(
          (channel) => channel.close('this node is shutting down'),
          () => undefined,
        );
      }
    },
  };
}

/** The call was not executed, since no node, or another one, listens there. */
function isNotThere(error: unknown): boolean {
  if (error instanceof ChannelError) return error.fault === 'never-sent';
  return error instanceof RpcError && error.code === RPC_CODES.wrongReceiver;
}
