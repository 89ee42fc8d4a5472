/**
 * Makes room for each connection beyond a limit, so that a probe, another node or a new client
 * always gets in. Nobody knows who a connection is until it has sent a request. So the newest ones
 * are safe, and an older one is closed: that of a stranger, or else of whoever has the most.
 */

import { type Account, chooseVictim } from './memory-budget.js';

/**
 * A connection that has shown no credentials when so many further ones have arrived is a
 * stranger's, and is closed first. A flood takes 64 turns of the event loop for that.
 */
const UNIDENTIFIED_MAX = 1024;
/** The newest connections are never closed. If they were many, others would pay for a newcomer. */
const SAFE_MAX = 64;

export class ConnectionLimit {
  readonly #max: number;
  /** The oldest first. */
  readonly #accounts = new Set<Account>();
  /** The next victim comes last. Each new connection removes one, also if there is room. */
  #victims: Account[] = [];

  constructor(max: number) {
    this.#max = max;
  }

  add(account: Account): void {
    this.#accounts.add(account);
    account.onClose(() => this.#accounts.delete(account));
    if (this.#accounts.size <= this.#max) {
      // The list was chosen for the lead of one owner, which each new connection may reduce.
      this.#victims.shift();
      return;
    }
    // A connection may have shown who it is since it was chosen.
    this.#victims = this.#victims.filter(({ isClosed, isPeer }) => !isClosed && !isPeer);
    if (this.#victims.length === 0) this.#victims = this.#chooseVictims();
    this.#victims.pop()?.disconnect();
  }

  /** It looks at all connections, so it chooses for the next ones too where that is safe. */
  #chooseVictims(): Account[] {
    const quarter = Math.max(1, Math.floor(this.#max / 4));
    const [unidentified, safe] = [Math.min(UNIDENTIFIED_MAX, quarter), Math.min(SAFE_MAX, quarter)];
    const all = [...this.#accounts];
    const listOlder = (newest: number): Account[] => all.slice(0, -newest).filter(({ isPeer }) => !isPeer);
    const stranger = chooseVictim(listOlder(unidentified).filter(({ isAnonymous }) => isAnonymous));
    return stranger === undefined
      ? chooseOfLargest(listOlder(safe), all.slice(-safe), this.#max / 100)
      : [stranger];
  }
}

/**
 * A client with too many connections keeps those that it has long had, and loses the newest. They
 * are so few that it has the most until the last of them is closed. An address without credentials
 * loses its oldest, since a new one may still show some.
 *
 * @param safe connections that are not closed, but count for their owners
 */
function chooseOfLargest(
  accounts: readonly Account[],
  safe: readonly Account[],
  countMax: number,
): Account[] {
  const counts = new Map<Account['owner'], number>();
  for (const { owner } of accounts) counts.set(owner, (counts.get(owner) ?? 0) + 1);
  for (const { owner, isPeer } of safe)
    if (!isPeer && counts.has(owner)) counts.set(owner, (counts.get(owner) ?? 0) + 1);
  const [most = 0, second = 0] = [...counts.values()].sort((one, other) => other - one);
  const count = Math.max(1, Math.floor(Math.min(countMax, (most - second) / 2)));
  const largest = accounts.filter(({ owner }) => counts.get(owner) === most);
  const anonymous = chooseVictim(largest.filter(({ isAnonymous }) => isAnonymous));
  return anonymous === undefined ? largest.slice(-count) : [anonymous];
}
