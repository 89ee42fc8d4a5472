/**
 * Detects that this node is a member of a cluster other than the one on its disk: the disk was
 * lost, and the members of the old cluster still call the node. It must not serve a cluster of its
 * own then.
 */

import type { NodeId } from '../../../membership/configuration.js';
import type { Credentials } from '../../common/credentials.js';
import { askClusterStatus } from '../../rpc/ask-status.js';
import type { Introduction } from '../../members/address-book.js';
import type { Holder } from '../decision/node-survey.js';

/** A cluster that has this node among its members, with the address of one of the others. */
export interface OtherCluster {
  readonly clusterId: string;
  readonly addresses: Introduction['addresses'];
}

const ASK_TIMEOUT_MS = 1000;
/** More than any cluster has members. Further callers are ignored. */
const CALLERS_MAX = 64;

export class OtherClusters {
  readonly #self: NodeId;
  readonly #credentials: Credentials;
  readonly #callers = new Map<NodeId, Holder>();
  #isAsking = false;
  #resolve: ((cluster: OtherCluster) => void) | undefined;

  constructor(self: NodeId, credentials: Credentials) {
    this.#self = self;
    this.#credentials = credentials;
  }

  /**
   * A node of another cluster has called this node by its id, either because it is a member there,
   * or because it is about to be added.
   */
  onCall(clusterId: string, { addresses }: Introduction, id: NodeId): void {
    // While callers without the new peer secret are accepted, ignore all callers: calling back
    // would send the secret to an address that anybody could have provided.
    const { previous } = this.#credentials;
    if (previous !== undefined && previous.peerSecret === undefined) return;
    if (this.#callers.size < CALLERS_MAX) this.#callers.set(id, { id, clusterId, ...addresses });
    if (this.#isAsking || this.#resolve === undefined) return;
    this.#isAsking = true;
    void this.isMemberOf({ clusterId, addresses }).then((isMember) => {
      this.#isAsking = false;
      if (isMember === true) this.#resolve?.({ clusterId, addresses });
    });
  }

  /** Resolves with the next such cluster that calls. For a node that has a cluster of its own. */
  whenFound(): Promise<OtherCluster> {
    return new Promise((resolve) => (this.#resolve = resolve));
  }

  /** The nodes that have called since the last time. */
  takeCallers(): readonly Holder[] {
    const callers = [...this.#callers.values()];
    this.#callers.clear();
    return callers;
  }

  /** Asks that cluster whether this node is a member; undefined if it does not answer. */
  async isMemberOf({ clusterId, addresses }: OtherCluster): Promise<boolean | undefined> {
    const status = await askClusterStatus(addresses.http, this.#credentials, ASK_TIMEOUT_MS).catch(
      () => undefined,
    );
    return status && status.clusterId === clusterId && status.members.some(({ id }) => id === this.#self);
  }
}
