/**
 * The users and roles of the cluster in the memory of a node: loaded once from the state, and
 * updated by each entry that changes them.
 */

import type { BaseLogger } from 'pino';
import type { AccessRule } from '../../api/types.js';
import { AUTH_OP, AUTH_ROWS, type AuthCommand, type AuthKind, decodeAuthRecord } from '../../kv/auth.js';
import { STAMP_BYTES, decodeCommand } from '../../kv/codec/commands.js';
import type { StateStore } from '../../persistence/state-store.js';
import type { AppliedEntry } from '../node/apply/applier.js';
import { StateReads } from '../service/reads/state-reads.js';
import { KeyRights } from './key-rights.js';
import type { Principal } from './principal.js';
import { type RecordOf, type RoleRecord, type UserRecord, readRecord } from './records.js';

/** The built-in role that may do everything; it can't be created or changed. */
export const ADMIN_ROLE = 'admin';
const ADMIN_RULE: AccessRule = { prefix: '', right: 'write' };

/** The setting that makes nodes require credentials. */
export const REQUIRED_SETTING = 'required';

export interface StoredRecord<T> {
  /** 0: there is no such record. */
  readonly revision: number;
  readonly record: T;
}

type Tables = { readonly [Kind in AuthKind]: Map<string, StoredRecord<RecordOf[Kind]>> };
type Change = Pick<AuthCommand, 'kind' | 'name' | 'record'> & { readonly revision: number };

export class Users {
  readonly #logger: Pick<BaseLogger, 'error'>;
  #tables: Tables = newTables();
  /** Names of users by the SHA-256 of their tokens, in hex. */
  #byToken = new Map<string, string>();
  /** Created on demand, and cleared by every change. */
  #principals = new Map<string, Principal>();
  /** Whether nodes require credentials, whatever their configuration says. */
  isRequired = false;
  /** Called after each change. */
  onChange: () => void = () => undefined;
  /** Changes that were applied while the state was being loaded. */
  #pending: Change[] | undefined;

  constructor(logger: Pick<BaseLogger, 'error'>) {
    this.#logger = logger;
  }

  /** Loads all records: at the start, and after a snapshot has replaced the state. */
  async load(store: Pick<StateStore, 'scan' | 'getMany'>): Promise<void> {
    const pending: Change[] = (this.#pending = []);
    const rows = await new StateReads(store, { isStopped: false }).all(AUTH_ROWS);
    // A later call has superseded this one.
    if (this.#pending !== pending) return;
    this.#pending = undefined;
    this.#tables = newTables();
    this.#apply([...rows.map(([row, stored]) => decodeAuthRecord(row, stored)), ...pending]);
  }

  applied(applied: readonly AppliedEntry[]): void {
    for (const { entry, results } of applied) {
      if (entry.type !== 'command' || entry.data[STAMP_BYTES + 1] !== AUTH_OP) continue;
      const command = decodeCommand(entry.data);
      const [result] = results;
      if (command.op !== 'auth' || (result?.status !== 'set' && result?.status !== 'deleted')) continue;
      const change = { ...command, revision: entry.index };
      if (this.#pending === undefined) this.#apply([change]);
      else this.#pending.push(change);
    }
  }

  #apply(changes: readonly Change[]): void {
    for (const { kind, name, record, revision } of changes) {
      const table: Map<string, StoredRecord<unknown>> = this.#tables[kind];
      const read = record && readRecord(kind, record);
      if (read !== undefined) table.set(name, { revision, record: read });
      else {
        table.delete(name);
        // Written by a later release: a record that can't be parsed gives no rights.
        if (record !== undefined)
          this.#logger.error({ kind, name }, "this record can't be read: it gives no rights");
      }
    }
    this.#byToken = new Map(
      [...this.#tables.user].flatMap(([name, { record }]) =>
        record.tokens.map(({ sha256 }) => [sha256, name] as const),
      ),
    );
    this.#principals = new Map();
    this.isRequired = this.#tables.setting.get(REQUIRED_SETTING)?.record.value === true;
    this.onChange();
  }

  get users(): ReadonlyMap<string, StoredRecord<UserRecord>> {
    return this.#tables.user;
  }

  get roles(): ReadonlyMap<string, StoredRecord<RoleRecord>> {
    return this.#tables.role;
  }

  find<Kind extends AuthKind>(kind: Kind, name: string): StoredRecord<RecordOf[Kind]> | undefined {
    return this.#tables[kind].get(name);
  }

  /** @param digest the token's SHA-256 */
  byToken(digest: Buffer): Principal | undefined {
    const name = this.#byToken.get(digest.toString('hex'));
    return name === undefined ? undefined : this.byName(name);
  }

  /** For clients that authenticated in another way, such as with a certificate. */
  byName(name: string): Principal | undefined {
    const user = this.#tables.user.get(name)?.record;
    if (user === undefined) return undefined;
    const known = this.#principals.get(name);
    if (known !== undefined) return known;
    const { roles, requestsPerSecond } = user;
    const isAdmin = roles.includes(ADMIN_ROLE);
    const rules = roles.flatMap((role) => this.#tables.role.get(role)?.record.rules ?? []);
    const keys = new KeyRights(isAdmin ? [ADMIN_RULE, ...rules] : rules);
    const principal = { name, isAdmin, keys, ...(requestsPerSecond !== undefined && { requestsPerSecond }) };
    this.#principals.set(name, principal);
    return principal;
  }
}

function newTables(): Tables {
  return { user: new Map(), role: new Map(), setting: new Map() };
}
