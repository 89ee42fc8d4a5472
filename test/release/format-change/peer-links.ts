/** Proxies in front of the nodes' Raft ports, which notice the entry that raises the format. */

import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { parseAddress } from '../../../configs/address.js';
import type { NodeAddresses } from '../../../scripts/launcher/cluster.js';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { encodeCommand } from '../../../state-machine/codec/commands.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import type { Scope } from '../../support/shared-fixture.js';

/** The command without its first and last fields, which are times of 8 bytes. */
const UPGRADE = encodeCommand({ op: 'upgrade', format: STATE_FORMAT, wallClockOffsetMs: 0 }).subarray(8, -8);
/** The first call on a connection names its sender. */
const SENDER = /"from":\{[^}]*?"id":"(\w+)"/;

export class PeerLinks {
  readonly members: NodeAddresses[] = [];
  /** Where the nodes listen, behind the Raft addresses of `members`. */
  readonly bindAddresses = new Map<string, string>();
  /** The first leader that has sent the entry. */
  proposer: string | undefined;
  /** While true, whatever the proposer sends after the entry is lost. */
  isProposerCut = true;
  onProposal: (id: string) => void = () => undefined;
  readonly #deliversEntry: boolean;

  /** @param deliversEntry whether the proposer's entry reaches one follower, or none */
  constructor(deliversEntry: boolean) {
    this.#deliversEntry = deliversEntry;
  }

  async open(t: Scope, id: string): Promise<void> {
    const [http = '', rpc = '', raft = '', bound = ''] = await freeAddresses(4);
    const server = createServer((peer) => this.#relay(peer, connect(parseAddress(bound))));
    await once(server.listen(parseAddress(raft)), 'listening');
    t.teardown(() => void server.close());
    this.members.push({ id, http, rpc, raft });
    this.bindAddresses.set(id, bound);
  }

  #relay(peer: Socket, node: Socket): void {
    let sender: string | undefined;
    let tail: Buffer = Buffer.alloc(0);
    peer.on('data', (chunk: Buffer) => {
      const recent = Buffer.concat([tail, chunk]);
      tail = recent.subarray(-UPGRADE.length);
      sender ??= SENDER.exec(recent.toString('latin1'))?.[1];
      if (this.proposer === undefined && sender !== undefined && recent.includes(UPGRADE)) {
        this.proposer = sender;
        this.onProposal(sender);
        if (this.#deliversEntry) node.write(chunk);
      }
      if (sender === undefined || sender !== this.proposer || !this.isProposerCut) node.write(chunk);
    });
    node.on('data', (chunk: Buffer) => peer.write(chunk));
    for (const [one, other] of [
      [peer, node],
      [node, peer],
    ] as const)
      one
        .setNoDelay()
        .on('error', () => undefined)
        .on('close', () => other.end());
  }
}
