/**
 * Changes users, roles and tokens. Each change replaces one record of the state by
 * compare-and-swap, and is retried if the record was changed concurrently.
 */

import { randomBytes } from 'node:crypto';
import type { BaseLogger } from 'pino';
import { QUOTAS_MAX } from '../../api/limits.js';
import { tokenId } from '../../api/operations/auth.js';
import type {
  AccessRule,
  AuthResponse,
  RangeRule,
  RoleChange,
  RuleKeys,
  TokenResponse,
  UserChange,
} from '../../api/types.js';
import { AUTH_RECORD_BYTES_MAX, type AuthKind } from '../../state-machine/kv/commands/auth.js';
import { rangeOfPrefix, type KeyRange } from '../../state-machine/kv/key-order.js';
import type { QuotaLimits } from '../../state-machine/kv/layout/quota-rows.js';
import { digestOf } from '../common/bearer.js';
import { ServiceError } from '../../api/service-error.js';
import type { Caller, ClientService } from '../service/service.js';
import type { CallContext } from '../service/call-context.js';
import { hashPassword } from './password.js';
import {
  ENTRIES_MAX,
  type RecordOf,
  type RoleRecord,
  type UserRecord,
  encodeRecord,
  changeLimits,
  pickLimits,
  readRecord,
} from './records.js';
import { ADMIN_ROLE, REQUIRED_SETTING, type StoredRecord, type Users } from './users.js';

/** The client that requests a change, and the service restricted to its rights. */
export interface Requester extends Pick<CallContext, 'request'> {
  readonly service: Pick<ClientService, 'changeAuth' | 'changeQuota'>;
  readonly by: Caller;
}

const ATTEMPTS_MAX = 20;
/** Users and roles together, since every node keeps them in memory. */
export const RECORDS_MAX = 10_000;
const TOKEN_BYTES = 32;
const NEW_USER: UserRecord = { roles: [], tokens: [] };

interface UserAdminOptions {
  readonly users: Users;
  readonly logger: Pick<BaseLogger, 'info'>;
  /** Whether nodes authenticate each other. */
  readonly hasPeerAuth: () => boolean;
  /** Whether clients can log in with a password, which only the etcd API offers. */
  readonly acceptsPasswords?: boolean;
  /** Whether a client certificate stands for the user of its name. */
  readonly acceptsCertificates?: () => boolean;
  /** The entries of this node's `auth.clients`. */
  readonly configuredClients?: () => readonly { readonly name: string; readonly sha256: string }[];
}

export class UserAdmin {
  readonly #options: UserAdminOptions;

  constructor(options: UserAdminOptions) {
    this.#options = options;
  }

  /** Lists users and roles, without their secrets. */
  list(): AuthResponse {
    const { users } = this.#options;
    return {
      required: users.isRequired,
      users: [...users.users].map(([name, { record }]) => ({
        name,
        roles: record.roles,
        tokens: record.tokens.map(({ id, createdMs, label }) => ({
          id,
          created: new Date(createdMs).toISOString(),
          ...(label !== undefined && { label }),
        })),
        hasPassword: record.password !== undefined,
        ...pickLimits(record),
      })),
      roles: [...users.roles].map(([name, { record }]) => ({
        name,
        rules: record.rules,
        ...(record.ranges && { ranges: record.ranges }),
      })),
    };
  }

  /** The revision of the newest user, role or setting. */
  get revision(): number {
    return this.#options.users.revision;
  }

  /** Creates the user if it doesn't exist. */
  async changeUser(requester: Requester, name: string, change: UserChange): Promise<void> {
    const { roles, grant = [], revoke = [], password } = change;
    for (const role of [...(roles ?? []), ...grant])
      if (role !== ADMIN_ROLE && !this.#options.users.roles.has(role))
        throw conflict(`role ${role} does not exist; create it first`);
    const hashed = typeof password === 'string' ? await hashPassword(password) : undefined;
    const logged = password === undefined ? {} : { password: password === null ? 'removed' : 'changed' };
    await this.#changeUser(requester, name, { ...change, ...logged }, (before = NEW_USER) => {
      const kept = [...(roles ?? before.roles), ...grant].filter((role) => !revoke.includes(role));
      return {
        ...before,
        roles: [...new Set(kept)],
        ...(password !== undefined && { password: hashed }),
        ...changeLimits(change),
      };
    });
  }

  /** Deletes the user with all its tokens; does nothing if it doesn't exist. */
  async deleteUser(requester: Requester, name: string): Promise<void> {
    await this.#changeUser(requester, name, 'deleted', () => undefined);
  }

  /** The only call that returns the token. A label requires state format 6. */
  async createToken(requester: Requester, name: string, label?: string): Promise<TokenResponse> {
    const token = randomBytes(TOKEN_BYTES).toString('base64url');
    const sha256 = digestOf(token).toString('hex');
    await this.addToken(requester, name, sha256, label);
    return { id: tokenId(sha256), token };
  }

  /** Adds a token by its digest. */
  async addToken(requester: Requester, name: string, sha256: string, label?: string): Promise<void> {
    await this.#changeUser(
      requester,
      name,
      { token: tokenId(sha256), ...(label !== undefined && { label }) },
      (before) => {
        if (before === undefined) throw conflict(`user ${name} does not exist; create it first`);
        return withToken(before, sha256, label);
      },
    );
  }

  /** Creates or promotes an administrator, with the token of this digest. */
  async addAdmin(requester: Requester, name: string, sha256: string): Promise<void> {
    const change = { grant: [ADMIN_ROLE], token: tokenId(sha256) };
    await this.#changeUser(requester, name, change, (before = NEW_USER) =>
      withToken({ ...before, roles: [...new Set([...before.roles, ADMIN_ROLE])] }, sha256),
    );
  }

  async revokeToken(requester: Requester, name: string, id: string): Promise<void> {
    await this.#changeUser(requester, name, { revokedToken: id }, (before) => {
      const tokens = before?.tokens.filter((token) => token.id !== id) ?? [];
      if (before === undefined || tokens.length === before.tokens.length)
        throw conflict(this.#explainMissingToken(name, id));
      return { ...before, tokens };
    });
  }

  #explainMissingToken(name: string, id: string): string {
    const { users, configuredClients } = this.#options;
    const clients = configuredClients?.() ?? [];
    const client =
      clients.find(({ sha256 }) => tokenId(sha256) === id) ??
      clients.find((one) => one.name === name && !users.users.has(name));
    if (client === undefined) return `${name} has no token ${id}; GET /auth lists them`;
    return `the token ${tokenId(client.sha256)} of ${client.name} comes from auth.clients and is still valid; replace that entry in every node's configuration and in the folder that kv init created, and reload the nodes`;
  }

  /** Creates the role if it doesn't exist. */
  async changeRole(requester: Requester, name: string, change: RoleChange): Promise<void> {
    if (name === ADMIN_ROLE) throw conflict(`${ADMIN_ROLE} has all rights and can't be changed`);
    const { rules, grant = [], revoke = [] } = change;
    refuseWildcardDenial(grant, []);
    const replaced = new Set([...revoke, ...grant.map(({ prefix }) => prefix)]);
    await this.#change(
      requester,
      'role',
      name,
      { rules, ranges: change.ranges, grant, revoke },
      (before = { rules: [] }) => {
        // A caller that replaces all rules may write back one that it has read.
        refuseWildcardDenial(rules ?? [], before.rules);
        const kept = (rules ?? before.rules).filter(({ prefix }) => !replaced.has(prefix));
        const ranges = (change.ranges ?? (rules === undefined ? (before.ranges ?? []) : [])).filter(
          (rule) => ![...replaced].some((prefix) => hasKeys(rule, rangeOfPrefix(prefix))),
        );
        return createRole([...kept, ...grant], ranges);
      },
    );
  }

  /**
   * Replaces the rule for these keys; without a `right`, removes it. Granting one requires state
   * format 5.
   */
  async changeRange(
    requester: Requester,
    name: string,
    keys: RuleKeys,
    right?: RangeRule['right'],
  ): Promise<void> {
    const granted = right === undefined ? [] : [{ ...keys, right }];
    await this.#change(requester, 'role', name, { ...keys, right: right ?? 'revoked' }, (before) => {
      if (before === undefined) throw conflict(`role ${name} does not exist; create it first`);
      const { rules, ranges = [] } = before;
      const at = ranges.findIndex((rule) => hasKeys(rule, keys));
      return createRole(
        rules.filter(({ prefix }) => !hasKeys(keys, rangeOfPrefix(prefix))),
        at < 0 ? [...ranges, ...granted] : ranges.toSpliced(at, 1, ...granted),
      );
    });
  }

  async deleteRole(requester: Requester, name: string): Promise<void> {
    const holders = [...this.#options.users.users].filter(([, { record }]) => record.roles.includes(name));
    if (holders.length > 0)
      throw conflict(
        `role ${name} is still granted to ${holders.map(([user]) => user).join(', ')}; revoke it first`,
      );
    await this.#change(requester, 'role', name, 'deleted', () => undefined);
  }

  async setQuota(requester: Requester, limits: QuotaLimits): Promise<void> {
    const { prefix } = limits;
    const { service, request } = requester;
    const { status } = await service.changeQuota({ op: 'quota', ...limits }, { request });
    if (status === 'too-large')
      throw conflict(
        `can't add a quota for ${JSON.stringify(prefix)}: a cluster can have at most ${QUOTAS_MAX} quotas; remove one first`,
      );
    this.#log(requester, 'quota', prefix, limits);
  }

  /** Sets whether all nodes require credentials, including those without `auth.clients`. */
  async require(requester: Requester, value: boolean): Promise<void> {
    if (value && !this.#options.hasPeerAuth())
      throw conflict(
        'anyone who can reach rpcAddr could write without credentials: set the same auth.peerSecret on every node first',
      );
    if (value && !this.#hasAdmin())
      throw conflict('nobody could undo this: create a user with the admin role and a token first');
    await this.#change(requester, 'setting', REQUIRED_SETTING, { value }, () => ({ value }));
  }

  /** Refuses a change that would lock out the last administrator. */
  async #changeUser(
    requester: Requester,
    name: string,
    change: unknown,
    update: (before: UserRecord | undefined) => UserRecord | undefined,
  ): Promise<void> {
    await this.#change(requester, 'user', name, change, (before) => {
      const next = update(before);
      if (this.#options.users.isRequired && this.#hasAdmin() && !this.#hasAdmin(new Map([[name, next]])))
        throw conflict(
          `${name} is the last administrator and must remain one while authentication is enabled`,
        );
      return next;
    });
  }

  #hasAdmin(changed: ReadonlyMap<string, UserRecord | undefined> = new Map()): boolean {
    const { users, acceptsPasswords = false, acceptsCertificates } = this.#options;
    return [...users.users].some(([name, { record }]) => {
      const user = changed.has(name) ? changed.get(name) : record;
      if (user?.roles.includes(ADMIN_ROLE) !== true) return false;
      if (acceptsCertificates?.() === true) return true;
      return user.tokens.length > 0 || (acceptsPasswords && user.password !== undefined);
    });
  }

  /** @param change describes the change in the audit trail */
  async #change<Kind extends AuthKind>(
    requester: Requester,
    kind: Kind,
    name: string,
    change: unknown,
    update: (before: RecordOf[Kind] | undefined) => RecordOf[Kind] | undefined,
  ): Promise<void> {
    const { users } = this.#options;
    const { service, request } = requester;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const before: StoredRecord<RecordOf[Kind]> | undefined = users.find(kind, name);
      const next = update(before?.record);
      const isNoop = before === undefined && next === undefined;
      // In a session even this is committed, so that a late copy can't delete a newer record.
      if (isNoop && request === undefined) return;
      if (before === undefined && !isNoop && users.users.size + users.roles.size >= RECORDS_MAX)
        throw conflict(`there are already ${RECORDS_MAX} users and roles; delete some first`);
      const record = next === undefined ? {} : { record: encodeValidRecord(kind, name, next) };
      const ifRevision = before?.revision ?? 0;
      const result = await service.changeAuth({ op: 'auth', kind, name, ifRevision, ...record }, { request });
      if (result.status === 'txn')
        throw conflict('this request was refused before; send the change again with a new sequence number');
      if (result.status !== 'revision-mismatch') {
        if (!isNoop) this.#log(requester, kind, name, change);
        return;
      }
    }
    throw new ServiceError('overloaded', `other clients keep changing the ${kind} ${name}`);
  }

  /** Logs who changed what, for the audit trail. */
  #log({ by }: Requester, kind: AuthKind | 'quota', name: string, change: unknown): void {
    const { client, remote: address = '' } = by;
    const who = { ...(client !== undefined && { name: client }), address };
    this.#options.logger.info(
      { event: 'access-changed', client: who, [kind]: name, change },
      `the ${kind} ${name} was changed`,
    );
  }
}

/**
 * Waits for a change of a user, a role or a setting. A refusal is recorded in the session, as the
 * result of an empty transaction, so that a late copy of the request changes nothing. A result that
 * the session already has wins, as when the first attempt has revoked the token.
 */
export async function changeOnce({ service, request }: Requester, change: Promise<void>): Promise<void> {
  try {
    await change;
  } catch (error) {
    const isRefused = error instanceof ServiceError && error.code === 'auth-conflict';
    if (!isRefused || request === undefined) throw error;
    const { status } = await service.changeAuth({ op: 'txn', checks: [], ops: [] }, { request });
    if (status === 'txn') throw error;
  }
}

/** Encodes a record, unless it exceeds the limits that nodes check when they read it. */
function encodeValidRecord<Kind extends AuthKind>(kind: Kind, name: string, record: RecordOf[Kind]): Buffer {
  const bytes = encodeRecord(record);
  if (bytes.length <= AUTH_RECORD_BYTES_MAX && readRecord(kind, bytes) !== undefined) return bytes;
  throw conflict(
    `${name} would have more than ${ENTRIES_MAX} roles, tokens or rules, or more than ${AUTH_RECORD_BYTES_MAX} bytes of them`,
  );
}

/** A `deny` with a wildcard would protect nothing. Only the rules in `stored` pass. */
function refuseWildcardDenial(rules: readonly AccessRule[], stored: readonly AccessRule[]): void {
  const isStored = (prefix: string) => stored.some((rule) => rule.right === 'deny' && rule.prefix === prefix);
  for (const { right, prefix } of rules) {
    if (right !== 'deny' || !prefix.includes('*') || isStored(prefix)) continue;
    const start = JSON.stringify(prefix.slice(0, prefix.indexOf('*')));
    throw conflict(
      `can't deny ${JSON.stringify(prefix)}: prefixes don't support wildcards, so the rule would protect nothing; deny ${start}, or add one rule for each prefix`,
    );
  }
}

/** Leaves out an empty list of ranges, so that older releases can read the record. */
function createRole(rules: RoleRecord['rules'], ranges: RangeRule[]): RoleRecord {
  return ranges.length === 0 ? { rules } : { rules, ranges };
}

/** Whether a rule is for exactly these keys. */
export function hasKeys(rule: RuleKeys, keys: RuleKeys | KeyRange): boolean {
  if ('key' in rule) return 'key' in keys && rule.key === keys.key;
  return !('key' in keys) && rule.start === keys.start && rule.end === keys.end;
}

/** Adding the same token again doesn't duplicate it. */
function withToken(user: UserRecord, sha256: string, label?: string): UserRecord {
  const others = user.tokens.filter((token) => token.sha256 !== sha256);
  return { ...user, tokens: [...others, { id: tokenId(sha256), sha256, createdMs: Date.now(), label }] };
}

function conflict(why: string): ServiceError {
  return new ServiceError('auth-conflict', why);
}
