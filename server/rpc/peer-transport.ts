/** Raft messages between nodes: the real `Transport`. */

import type { NodeId } from '../../membership/configuration.js';
import { isResponse, type Message } from '../../raft/messages.js';
import { NO_CREDENTIALS } from '../common/credentials.js';
import type { Transport } from '../common/ports.js';
import { prepareDial } from './connection/dial-host.js';
import type { Methods } from './connection/rpc-server.js';
import { InboundCalls, raftMethods } from './methods/raft-methods.js';
import { PeerLink, type PeerLinkOptions } from './peer-link.js';

const DEFAULTS = {
  /**
   * A lost message costs little, but a call that is given up too early loses its answer.
   */
  callTimeoutMs: 5000,
  /** Calls of other nodes that wait for the core's answer; further ones are `overloaded`. */
  inboundCallsMax: 4096,
  keepaliveTimeoutMs: 1000,
  credentials: NO_CREDENTIALS,
  random: Math.random,
};

export type PeerTransportOptions = Omit<PeerLinkOptions, keyof typeof DEFAULTS> & Partial<typeof DEFAULTS>;

export interface PeerTransport extends Transport {
  /** The `raft.*` methods, for the Raft address. */
  readonly methods: Methods;
  /** Whether a connection with the peer is open, no matter who opened it. */
  readonly isConnected: (peer: NodeId) => boolean;
  /** In one line, which peer refuses this node, and why; undefined if none does. */
  refusal(): string | undefined;
  /** Closes all connections; nothing is sent or received any more. */
  close(): void;
}

export function createPeerTransport(options: PeerTransportOptions): PeerTransport {
  const settings = { ...DEFAULTS, ...options };
  const { logger, inbox, addressesOf } = settings;
  const calls = new InboundCalls(inbox, settings.inboundCallsMax, settings.callTimeoutMs);
  const links = new Map<NodeId, PeerLink>();
  let closed = false;

  function linkTo(id: NodeId): PeerLink | undefined {
    const known = links.get(id);
    if (known !== undefined) return known;
    // Only members get a link, so the configuration limits their number.
    if (addressesOf(id).length === 0) return undefined;
    for (const [other, link] of links) {
      if (addressesOf(other).length > 0) continue;
      link.close();
      links.delete(other);
    }
    const link = new PeerLink(id, settings);
    links.set(id, link);
    return link;
  }

  function dispatch(message: Message): void {
    const { to, type } = message;
    if (isResponse(message)) {
      if (!calls.answer(message)) logger.debug({ to, type }, 'a response arrived too late');
      return;
    }
    const link = linkTo(to);
    if (link === undefined) logger.debug({ peer: to, type }, 'no address is known for a peer');
    else link.send(message);
  }

  return {
    methods: raftMethods(settings.roster, settings.electionTimeoutMs, calls),
    send(messages) {
      if (closed) return;
      messages.forEach(dispatch);
      // All requests of one turn of the node's loop are sent here, before it continues with the
      // disk.
      links.forEach((link) => link.flush());
    },
    isConnected: (peer) => links.get(peer)?.isOpen === true || calls.hasChannelOf(peer),
    dialer: (peer) => prepareDial(closed ? [] : addressesOf(peer)),
    refusal() {
      for (const [id, { refusal }] of links)
        if (refusal !== undefined) return `${id} rejected this node: "${refusal}"`;
      return undefined;
    },
    close() {
      closed = true;
      calls.close();
      for (const link of links.values()) link.close();
    },
  };
}
