/** Asks other nodes whether they have data, and remembers those that do. */

import type { Peer } from '../../../configs/config.js';
import { messageOf } from '../../../configs/problem.js';
import { isFinal } from '../cluster/find-cluster.js';
import type { HelloResponse } from '../cluster/first-configuration.js';

/** A node that belongs to a cluster. */
export interface Holder extends Peer {
  readonly clusterId: string;
}

/** Nodes are told apart by their Raft address, since another cluster may use the same ids. */
export class NodeSurvey {
  readonly #hello: (node: Peer) => Promise<HelloResponse>;
  readonly #answers = new Map<string, HelloResponse>();
  readonly #failures = new Map<string, string>();
  readonly #holders = new Map<string, Holder>();

  constructor(hello: (node: Peer) => Promise<HelloResponse>) {
    this.#hello = hello;
  }

  /** A holder stays listed while it is unreachable, until it answers with an empty disk. */
  get holders(): readonly Holder[] {
    return [...this.#holders.values()];
  }

  addHolder(holder: Holder): void {
    this.#holders.set(holder.raft, holder);
  }

  /**
   * @param related nodes whose cluster, if they have one, is that of this node
   * @param strangers nodes whose cluster is not
   */
  async ask(related: readonly Peer[], strangers: readonly Peer[]): Promise<void> {
    const nodes = new Map([...strangers, ...this.holders, ...related].map((node) => [node.raft, node]));
    await Promise.all([...nodes.values()].map((node) => this.#askOne(node, related.includes(node))));
  }

  /** Undefined if the node has not answered when it was last asked. */
  answer(node: Peer): HelloResponse | undefined {
    return this.#failures.has(node.raft) ? undefined : this.lastAnswer(node);
  }

  lastAnswer({ raft }: Peer): HelloResponse | undefined {
    return this.#answers.get(raft);
  }

  failure({ raft }: Peer): string | undefined {
    return this.#failures.get(raft);
  }

  async #askOne(node: Peer, isRelated: boolean): Promise<void> {
    try {
      const answer = await this.#hello(node);
      this.#answers.set(node.raft, answer);
      this.#failures.delete(node.raft);
      if (answer.clusterId === null) this.#holders.delete(node.raft);
      else if (isRelated) this.addHolder({ ...node, clusterId: answer.clusterId });
    } catch (error) {
      if (isFinal(error)) throw error;
      this.#failures.set(node.raft, messageOf(error));
    }
  }
}
