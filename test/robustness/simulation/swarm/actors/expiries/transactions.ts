/**
 * Transactions that read keys while they expire. All reads of a run must show one revision, even if
 * the run is then restarted. If the run commits a write, they must also hold at that commit.
 */

import { isDeepStrictEqual } from 'node:util';
import type { Tx } from '../../../../../../client/operations/transact/types.js';
import { invariant } from '../../../../../../raft/invariant.js';
import type { Entries } from '../../checks/states.js';
import type { Scene } from './expiries.js';

/** Transactions write this key, and never read it. */
const DECISION = 'decision';

interface Read {
  readonly what: string;
  send(tx: Tx): Promise<unknown>;
  /** The right result in this state. */
  expect(entries: Entries): unknown;
}

type Results = (readonly [Read, unknown])[];

export class Transactions {
  readonly #scene: Scene;
  /** What each run has read, by the value that it writes. */
  readonly #decisions = new Map<string, Results>();

  constructor(scene: Scene) {
    this.#scene = scene;
    const { prefix, swarm } = scene.context;
    swarm.ledger.follow((_, changes) => {
      for (const { key, value = '', revision } of changes)
        if (key === prefix + DECISION) this.#checkCommit(this.#decisions.get(value) ?? [], revision);
    });
  }

  async read(): Promise<void> {
    const { context } = this.#scene;
    const { kv, random } = context;
    const reads = Array.from({ length: random.integer(2, 4) }, () =>
      this.#drawRead(random.pick(['devices/', 'devices/', 'devices/', 'holds/'])),
    );
    await context.call('transact', (options) => kv.transact((tx) => this.#run(tx, reads), options), {
      isContended: true,
    });
  }

  /** Between the reads of its first run and their commit, a key appears and expires. */
  async write(): Promise<void> {
    const { context, addHold } = this.#scene;
    const { kv, random } = context;
    const prefixes = random.chance(0.2) ? ['holds/', 'devices/'] : ['holds/'];
    const reads = prefixes.map((prefix) => this.#drawRead(prefix));
    let runs = 0;
    const decide = async (tx: Tx): Promise<void> => {
      runs += 1;
      const value = context.nextValue();
      this.#decisions.set(value, await this.#run(tx, reads));
      if (runs === 1) await addHold();
      tx.set(DECISION, value);
    };
    // The other client's write uses up the transaction's time, and expiries keep causing conflicts.
    const rules = { isPatient: true, expected: ['timeout', 'check-failed'] } as const;
    const { outcome } = await context.call('transact', () => kv.transact(decide), rules);
    if (outcome === 'applied' && runs === 1)
      context.reached('a transaction committed after a key had come and gone');
  }

  async #run(tx: Tx, reads: readonly Read[]): Promise<Results> {
    const { context, states } = this.#scene;
    const { cluster, ledger } = context.swarm;
    const since = ledger.revision;
    const results: Results = [];
    for (const read of reads) {
      if (results.length > 0) await context.sleep(context.random.between(0, 2));
      results.push([read, await read.send(tx)]);
      if (states.since(since).some((entries) => holdIn(results, entries))) continue;
      // An error that the callback throws would be dropped if the run restarts.
      const message = `a transaction is not isolated: no revision from ${since} on has ${describe(results)}`;
      cluster.fail(new Error(message));
    }
    if (states.at(since).length > states.at(ledger.revision).length)
      context.reached('keys expired during a run of a transaction');
    return results;
  }

  #checkCommit(results: Results, revision: number): void {
    const entries = this.#scene.states.at(revision);
    invariant(holdIn(results, entries), () => {
      const stored = describe(results.map(([read]) => [read, read.expect(entries)]));
      return `a transaction has missed a change in its range: it read ${describe(results)}, but its commit at ${revision} has ${stored}`;
    });
  }

  #drawRead(prefix: string): Read {
    const { context, devices } = this.#scene;
    const { random } = context;
    const select = (entries: Entries): Entries => entries.filter(([key]) => key.startsWith(prefix));
    const kind = random.pick(['count', 'count', 'list', 'list', 'getMany']);
    if (kind === 'count')
      return {
        what: `count(${prefix})`,
        send: (tx) => tx.count({ prefix }),
        expect: (entries) => select(entries).length,
      };
    if (kind === 'getMany') {
      const keys = prefix === 'holds/' ? ['holds/1', 'holds/2'] : random.shuffled(devices).slice(0, 6);
      return {
        what: `getMany(${keys.join()})`,
        send: (tx) => tx.getMany(keys),
        expect: (entries) => keys.map((wanted) => entries.find(([key]) => key === wanted)?.[1]),
      };
    }
    const range = { prefix, reverse: random.chance(0.3), limit: random.chance(0.4) ? 2 : undefined };
    return {
      what: `list(${JSON.stringify(range)})`,
      async send(tx) {
        const found = [];
        for await (const { key, value } of tx.list(range)) found.push([key, value]);
        return found;
      },
      expect: (entries) =>
        (range.reverse ? select(entries).toReversed() : select(entries)).slice(0, range.limit),
    };
  }
}

function holdIn(results: Results, entries: Entries): boolean {
  return results.every(([read, found]) => isDeepStrictEqual(found, read.expect(entries)));
}

function describe(results: Results): string {
  return results.map(([{ what }, found]) => `${what} = ${JSON.stringify(found)}`).join(', ');
}
