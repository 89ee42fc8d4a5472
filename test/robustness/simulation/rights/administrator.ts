/** Creates users, takes their rights away again, and at some point enables authentication. */

import type { AuthCommand, AuthResult } from '../../../../state-machine/kv/commands/auth.js';
import { encodeRecord, type UserRecord } from '../../../../server/access/records.js';
import { REQUIRED_SETTING } from '../../../../server/access/users.js';
import { digestOf } from '../../../../server/common/bearer.js';
import type { SimulatedCluster } from '../../../../apps/testing/cluster/cluster.js';
import type { Random } from '../../../../apps/testing/random.js';
import { exchange, type Answer } from '../workload/exchange.js';

const ROLE = 'writers';
const RETRY_MS = 10;
const PACE = { requestTimeoutMs: 400 };

/** A change of rights that the administrator knows to be committed. */
export interface Revocation {
  /** Undefined if the answer to the attempt that succeeded was lost. */
  readonly revision: number | undefined;
  /** The disks that may have held data by then. */
  readonly disks: ReadonlySet<string>;
}

/** Whoever has the token, or anybody without one. A right that was taken away never returns. */
export interface Caller {
  readonly name: string;
  readonly token: string | undefined;
  /** From the first attempt to take its right away on. */
  isInDoubt: boolean;
  revocation: Revocation | undefined;
}

export class Administrator {
  /** Those that have had the right to write, the newest last. */
  readonly callers: Caller[] = [
    { name: 'anybody', token: undefined, isInDoubt: false, revocation: undefined },
  ];
  isStopped = false;
  readonly #cluster: SimulatedCluster;
  readonly #random: Random;
  #users = 0;

  constructor(cluster: SimulatedCluster, random: Random) {
    this.#cluster = cluster;
    this.#random = random;
  }

  start(): void {
    const role = encodeRecord({ rules: [{ prefix: '', right: 'write' }] });
    const required = encodeRecord({ value: true });
    const [anybody] = this.callers as [Caller];
    const enable = (): void =>
      this.#revoke(anybody, { kind: 'setting', name: REQUIRED_SETTING, ifRevision: 0, record: required });
    const root = encodeRecord({ roles: [], tokens: [] });
    this.#insist({ kind: 'role', name: ROLE, ifRevision: 0, record: role }, () =>
      this.#insist({ kind: 'user', name: 'root', ifRevision: 0, record: root }, () => this.#later(enable)),
    );
  }

  /** Gives up a user after an uncertain attempt, which might bring it back after its deletion. */
  #addUser(): void {
    this.#users += 1;
    const name = `u${this.#users}`;
    const token = `token-of-${name}`;
    const sha256 = digestOf(token).toString('hex');
    const user: UserRecord = { roles: [ROLE], tokens: [{ id: name, sha256, createdMs: 0 }] };
    this.#ask({ kind: 'user', name, ifRevision: 0, record: encodeRecord(user) }, (answer) => {
      if (answer.type !== 'done' || answer.value.status !== 'set') {
        this.#later(() => this.#addUser(), RETRY_MS);
        return;
      }
      const caller: Caller = { name, token, isInDoubt: false, revocation: undefined };
      this.callers.push(caller);
      const left = [undefined, { ...user, tokens: [] }, { ...user, roles: [] }][this.#random.integer(0, 2)];
      const change = { kind: 'user', name, ifRevision: answer.value.revision } as const;
      this.#later(() => this.#revoke(caller, { ...change, ...(left && { record: encodeRecord(left) }) }));
    });
  }

  #revoke(caller: Caller, change: Omit<AuthCommand, 'op'>): void {
    caller.isInDoubt = true;
    this.#insist(change, (result) => {
      const { hostList, journal } = this.#cluster;
      const members = hostList.filter(({ membership }) => membership !== 'outside');
      const revision = result.status === 'revision-mismatch' ? undefined : result.revision;
      caller.revocation = { revision, disks: new Set(members.map(({ disk }) => disk.incarnation)) };
      journal.note(`${caller.name} has lost its rights, at ${revision ?? 'an unknown revision'}`);
      this.#later(() => this.#addUser());
    });
  }

  /** Nobody else changes the record, so a mismatch means that an earlier attempt has succeeded. */
  #insist(change: Omit<AuthCommand, 'op'>, then: (result: AuthResult) => void): void {
    this.#ask(change, (answer) => {
      if (answer.type === 'done') then(answer.value);
      else this.#later(() => this.#insist(change, then), RETRY_MS);
    });
  }

  #ask(change: Omit<AuthCommand, 'op'>, then: (answer: Answer<AuthResult>) => void): void {
    const { world, network, hostList } = this.#cluster;
    const parts = {
      world,
      network,
      random: this.#random,
      name: 'root',
      pace: PACE,
      timeout: [0.2, 1],
    } as const;
    const host = this.#cluster.leader() ?? this.#random.pick(hostList);
    const command = { op: 'auth', ...change } as const;
    exchange(parts, host, (service) => service.changeAuth(command) as Promise<AuthResult>, then);
  }

  #later(task: () => void, withinMs = 150): void {
    this.#cluster.world.after(this.#random.between(0, withinMs), () => {
      if (!this.isStopped) task();
    });
  }
}
