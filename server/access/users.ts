/**
 * The users and roles of the cluster in the memory of a node: loaded once from the state, and
 * updated before each change reaches the store.
 */

import type { BaseLogger } from 'pino';
import type { AccessRule } from '../../api/types.js';
import type { AuthKind } from '../../state-machine/kv/commands/auth.js';
import type { AuthListener, AuthRecord } from '../../store/users.js';
import { KeyRights } from './key-rights.js';
import type { Principal } from './principal.js';
import { type RecordOf, type RoleRecord, type UserRecord, pickLimits, readRecord } from './records.js';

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

export class Users implements AuthListener {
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

  constructor(logger: Pick<BaseLogger, 'error'>) {
    this.#logger = logger;
  }

  replace(records: readonly AuthRecord[]): void {
    this.#tables = newTables();
    this.update(records, []);
  }

  update(written: readonly AuthRecord[], deleted: readonly Pick<AuthRecord, 'kind' | 'name'>[]): void {
    for (const { kind, name } of deleted) this.#tables[kind].delete(name);
    for (const { kind, name, record, revision } of written) {
      const table: Map<string, StoredRecord<unknown>> = this.#tables[kind];
      const read = readRecord(kind, record);
      if (read !== undefined) table.set(name, { revision, record: read });
      else {
        table.delete(name);
        // Written by a later release: a record that can't be parsed gives no rights.
        this.#logger.error({ kind, name }, "this record can't be read, so it grants no rights");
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

  /** The revision of the newest record; 0 without any. */
  get revision(): number {
    const { user, role, setting } = this.#tables;
    const records = [...user.values(), ...role.values(), ...setting.values()];
    return records.reduce((newest, { revision }) => Math.max(newest, revision), 0);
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
    const { roles } = user;
    const isAdmin = roles.includes(ADMIN_ROLE);
    const records = roles.flatMap((role) => this.#tables.role.get(role)?.record ?? []);
    const rules = records.flatMap((record) => [...record.rules, ...(record.ranges ?? [])]);
    const keys = new KeyRights(isAdmin ? [ADMIN_RULE] : rules);
    const principal = { name, isAdmin, keys, limits: pickLimits(user) };
    this.#principals.set(name, principal);
    return principal;
  }
}

function newTables(): Tables {
  return { user: new Map(), role: new Map(), setting: new Map() };
}
