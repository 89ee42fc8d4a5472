/**
 * Finds members that take part in Raft, but can't be reached at their RPC address. Nothing else
 * shows that before such a member leads, and then no follower can forward a request.
 *
 * The leader probes every member, and each member probes its leader. An address counts as
 * unreachable if several probes in a row have failed, and Raft messages of the member have arrived
 * between them. So a member that stops or restarts never counts, and neither does a slow answer.
 */

import type { NodeId } from '../../membership/configuration.js';
import type { Term } from '../../raft/entry.js';
import type { Node } from '../node/node.js';
import { NEXT_INTERVAL, UNTIL_CHANGE } from '../node/scheduler.js';
import type { UnreachableRpc } from '../observability/alarms.js';
import type { Logger } from './connection/rpc-server.js';
import type { ControlClient } from './control-client.js';

const INTERVAL_MS_MIN = 1000;
/** A node that starts on a busy machine may accept no connection in time for a few seconds. */
const FAILURES_MIN = 5;

type MonitoredNode = Pick<Node, 'state' | 'raftStatus' | 'schedule'>;

interface FailedProbe {
  readonly reason: string;
  readonly term: Term;
  /** When the last Raft message before the failure has arrived. */
  readonly contactTick: number;
  /** The failures in a row, this one included. */
  readonly count: number;
}

export class RpcMonitor {
  readonly #control: Pick<ControlClient, 'probe'>;
  readonly #logger: Pick<Logger, 'info' | 'warn'>;
  readonly #failures = new Map<NodeId, FailedProbe>();

  constructor(control: Pick<ControlClient, 'probe'>, logger: Pick<Logger, 'info' | 'warn'>) {
    this.#control = control;
    this.#logger = logger;
  }

  /** Runs until the node stops. */
  start(node: MonitoredNode, heartbeatIntervalMs: number): void {
    node.schedule(Math.max(INTERVAL_MS_MIN, 2 * heartbeatIntervalMs), async () => {
      const contacts = listContacts(node);
      for (const id of this.#failures.keys()) if (!contacts.has(id)) this.#failures.delete(id);
      await Promise.all([...contacts.keys()].map((id) => this.#probe(node, id)));
      return node.state.configuration.members.length > 1 ? NEXT_INTERVAL : UNTIL_CHANGE;
    });
  }

  listUnreachable(): readonly UnreachableRpc[] {
    return [...this.#failures].flatMap(([id, { reason, count }]) =>
      count >= FAILURES_MIN ? { id, reason } : [],
    );
  }

  async #probe(node: MonitoredNode, id: NodeId): Promise<void> {
    const reason = await this.#control.probe(id);
    const [last, contactTick] = [this.#failures.get(id), listContacts(node).get(id)];
    const wasConfirmed = (last?.count ?? 0) >= FAILURES_MIN;
    if (reason === undefined || contactTick === undefined) {
      this.#failures.delete(id);
      if (reason === undefined && wasConfirmed)
        this.#logger.info(
          { event: 'rpc-reachable', peer: id },
          `${id} is reachable at its RPC address again`,
        );
      return;
    }
    // A new leader counts its election as a contact with every member.
    const { term } = node.state;
    const count = last?.term === term && contactTick > last.contactTick ? last.count + 1 : 1;
    this.#failures.set(id, { reason, term, contactTick, count });
    if (count === FAILURES_MIN)
      this.#logger.warn(
        { event: 'rpc-unreachable', peer: id, reason },
        `${id} is running but can't be reached at its RPC address: check its rpcAddr and the firewall`,
      );
  }
}

/** The members that send Raft messages to this node, each with the tick of its last one. */
function listContacts({ state, raftStatus: { leader } }: MonitoredNode): ReadonlyMap<NodeId, number> {
  const { current, leaderTick } = state;
  if (current.role === 'leader')
    return new Map([...current.progress].map(([id, { contactTick }]) => [id, contactTick]));
  return new Map(leader === undefined || leaderTick === undefined ? [] : [[leader, leaderTick]]);
}
