/** A mirror whose every state is compared with the committed log. */

import type { KVClient } from '../../../../../client/client.js';
import type { Mirror } from '../../../../../client/operations/watches/mirror-types.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { ActorContext, CallRules } from '../actor.js';
import type { States } from './states.js';

export class CheckedMirror {
  readonly #context: ActorContext;
  readonly #mirror: Mirror;
  readonly #states: States;
  #shown = 0;

  private constructor(context: ActorContext, mirror: Mirror, states: States) {
    this.#context = context;
    this.#mirror = mirror;
    this.#states = states;
  }

  /** Mirrors all keys of `kv`. Resolves with undefined if an outage has prevented that. */
  static async open(context: ActorContext, kv: KVClient, states: States): Promise<CheckedMirror | undefined> {
    const { value } = await context.call('mirror', () => kv.mirror(''), { isPatient: true });
    if (value === undefined) return undefined;
    const mirror = new CheckedMirror(context, value, states);
    value.onChange(() => mirror.#check());
    // A mirror tells no listener when it moves to a revision without changing a key.
    context.swarm.ledger.follow(() => Number(value.revision) !== mirror.#shown && mirror.#check());
    return mirror;
  }

  /** Resolves with whether the call has succeeded. Never rejects, so it may be awaited later. */
  async sync(rules: CallRules = {}): Promise<boolean> {
    const written = this.#states.revision;
    const result = await this.#context
      .call('sync', (options) => this.#mirror.sync(options), rules)
      .catch((error: unknown) => this.#context.swarm.cluster.fail(error));
    const isSynced = result?.outcome === 'applied';
    this.#check(isSynced ? written : 0);
    return isSynced;
  }

  /** Closes the mirror once it has all changes that are committed now. */
  async close(): Promise<void> {
    const written = this.#states.revision;
    await this.#context.until('its mirror', () => Number(this.#mirror.revision) >= written);
    this.#check();
    await this.#mirror.close();
  }

  /** Fails the run instead of throwing, since the mirror's listener calls it. */
  #check(written = 0): void {
    const [revision, least] = [Number(this.#mirror.revision), Math.max(written, this.#shown)];
    this.#shown = revision;
    try {
      invariant(revision >= least, `a read is stale: a mirror is at ${revision}, and not at ${least}`);
      this.#states.checkCopy('a mirror', this.#mirror, revision);
    } catch (error) {
      this.#context.swarm.cluster.fail(error);
    }
  }
}
