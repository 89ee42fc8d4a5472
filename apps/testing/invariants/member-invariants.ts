/**
 * Checks the configurations in one node and between nodes (§6, thesis §4.1 to §4.3). For tests, as
 * `raft-invariants.ts`.
 */

import { isJoint } from '../../../membership/change.js';
import type { Configuration, NodeId } from '../../../membership/configuration.js';
import { electorate, encodeConfiguration, memberOf, voters } from '../../../membership/configuration.js';
import { majority } from '../../../membership/quorum.js';
import { invariant } from '../../../raft/invariant.js';
import type { ConfigurationAt, Index } from '../../../raft/entry.js';
import type { RaftState } from '../../../raft/state.js';

export class MemberInvariants {
  /** The committed configurations by index, which are the same on all nodes. */
  readonly #committed = new Map<Index, string>();
  readonly #indexes: Index[] = [];
  /** For each node, the latest configuration and the committed one at the last check. */
  readonly #seen = new Map<NodeId, { readonly latest: ConfigurationAt; readonly commit: Index }>();

  readonly #texts = new WeakMap<Configuration, string>();

  forget(id: NodeId): void {
    this.#seen.delete(id);
  }

  observe(state: Readonly<RaftState>): void {
    const { id, log, configurations, configuration } = state;
    const latest = configurations.at(-1);
    invariant(latest !== undefined, () => `node ${id} knows no members`);
    const seen = this.#seen.get(id);
    if (seen?.latest === latest && seen.commit === log.commit) return;
    this.#seen.set(id, { latest, commit: log.commit });
    invariant(
      configuration === latest.configuration,
      () => `node ${id} uses a configuration that is not its latest`,
    );
    invariant(
      latest.index <= Math.max(log.lastIndex, log.base.index),
      () => `node ${id} uses a configuration whose entry is no longer in its log`,
    );
    configurations.forEach((one, at) => checkStep(id, configurations[at - 1], one));
    if (state.current.role === 'leader' && seen !== undefined && seen.latest !== latest)
      checkLeaderChange(state);
    this.#checkCommitted(state);
  }

  /** Cached, since configurations are compared often and never change. */
  #textOf(configuration: Configuration): string {
    const known = this.#texts.get(configuration);
    if (known !== undefined) return known;
    const text = encodeConfiguration(configuration).toString();
    this.#texts.set(configuration, text);
    return text;
  }

  /** Committed configurations are the same on all nodes, and none misses one. */
  #checkCommitted({ id, log, configurations }: Readonly<RaftState>): void {
    const known = configurations.findLast(({ index }) => index <= log.commit);
    // A new node gets the configuration before its log has any entries.
    if (known === undefined || known.index === 0) return;
    const text = this.#textOf(known.configuration);
    const agreed = this.#committed.get(known.index);
    if (agreed === undefined) {
      this.#committed.set(known.index, text);
      this.#indexes.push(known.index);
      this.#indexes.sort((a, b) => a - b);
    }
    invariant(
      (agreed ?? text) === text,
      () => `node ${id} disagrees with another node about the members at index ${known.index}`,
    );
    const last = this.#indexes.findLast((index) => index <= log.commit);
    invariant(
      last === known.index,
      () => `node ${id}: the members changed at index ${last}, but it only knows those at ${known.index}`,
    );
  }
}

/**
 * Voters change through a joint configuration, which is followed by the one that it leads to (§6).
 */
function checkStep(
  id: NodeId,
  from: ConfigurationAt | undefined,
  { index, configuration: to }: ConfigurationAt,
): void {
  // Not checked before a new node has a log of its own, or a snapshot.
  if (from === undefined || from.index === 0) return;
  const { configuration: before } = from;
  const where = `node ${id}, members of entry ${index}`;
  if (isJoint(before)) {
    invariant(!isJoint(to), () => `${where}: a joint configuration follows another one`);
    invariant(
      isSame(voters(before), voters(to)),
      () => `${where}: the joint configuration ended with the wrong voters`,
    );
  } else if (isJoint(to))
    invariant(
      isSame(voters(before), to.outgoing ?? []),
      () => `${where}: the outgoing voters differ from the previous voters`,
    );
  else
    invariant(
      isSame(voters(before), voters(to)),
      () => `${where}: the voters changed without a joint configuration`,
    );
}

/**
 * A leader changes the members only when it knows that the previous change is committed (thesis
 * §4.1).
 */
function checkLeaderChange({ id, log, configurations }: Readonly<RaftState>): void {
  const before = configurations.at(-2);
  invariant(
    before === undefined || before.index <= log.commit,
    () => `leader ${id} changes the members before entry ${before?.index} is committed`,
  );
}

/** Whether the nodes that pass `test` are a majority of each group of voters (§6). */
export function decides(
  configuration: Configuration,
  test: (id: NodeId, incarnation: string | undefined) => boolean,
): boolean {
  return electorate(configuration).every((ids) => {
    let passed = 0;
    for (const id of ids) if (test(id, memberOf(configuration, id)?.incarnation)) passed += 1;
    return passed >= majority(ids.length);
  });
}

function isSame(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((id) => b.includes(id));
}
