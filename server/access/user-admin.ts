/**
 * Changes of users, roles and their tokens. Each replaces one record of the state, on condition
 * that nobody else has changed it meanwhile, and is made again where somebody has.
 */

import { randomBytes } from 'node:crypto';
import type { BaseLogger } from 'pino';
import type { AuthResponse, RoleChange, TokenResponse, UserChange } from '../../api/types.js';
import { AUTH_RECORD_BYTES_MAX, type AuthKind } from '../../kv/auth.js';
import { PREFIX_KEYS_MAX } from '../../kv/command.js';
import { QUOTAS_MAX, type QuotaLimits } from '../../kv/keys/quotas.js';
import { digestOf } from '../common/bearer.js';
import { type Caller, type JudgedService, ServiceError } from '../service/service.js';
import { hashPassword } from './password.js';
import { ENTRIES_MAX, type RecordOf, type UserRecord, encodeRecord, readRecord } from './records.js';
import { ADMIN_ROLE, REQUIRED_SETTING, type Stored, type Users } from './users.js';

/** Who asks, and the service as they may use it. */
export interface Asking {
  readonly service: Pick<JudgedService, 'changeAuth' | 'changeQuota'>;
  readonly by: Caller;
}

const ATTEMPTS_MAX = 20;
/** Users and roles: every node keeps them in memory. */
const RECORDS_MAX = 10_000;
const TOKEN_BYTES = 32;
const NEW_USER: UserRecord = { roles: [], tokens: [] };

export interface UserAdminParts {
  readonly users: Users;
  readonly logger: Pick<BaseLogger, 'info'>;
  /** Whether nodes ask each other for credentials. */
  readonly arePeersChecked: () => boolean;
  /** Whether clients may show passwords, as those of the etcd API do. */
  readonly takesPasswords?: boolean;
}

export class UserAdmin {
  readonly #parts: UserAdminParts;

  constructor(parts: UserAdminParts) {
    this.#parts = parts;
  }

  /** Everything but secrets. */
  list(): AuthResponse {
    const { users } = this.#parts;
    return {
      required: users.isRequired,
      users: [...users.users].map(([name, { record }]) => ({
        name,
        roles: record.roles,
        tokens: record.tokens.map(({ id, createdMs }) => ({
          id,
          created: new Date(createdMs).toISOString(),
        })),
        hasPassword: record.password !== undefined,
        ...(record.requestsPerSecond !== undefined && { requestsPerSecond: record.requestsPerSecond }),
      })),
      roles: [...users.roles].map(([name, { record }]) => ({ name, rules: record.rules })),
    };
  }

  /** Makes the user where there is none. */
  async changeUser(asking: Asking, name: string, change: UserChange): Promise<void> {
    const { roles, grant = [], revoke = [], password, requestsPerSecond } = change;
    for (const role of [...(roles ?? []), ...grant])
      if (role !== ADMIN_ROLE && !this.#parts.users.roles.has(role))
        throw conflict(`there is no role ${role}; make it first`);
    const hashed = typeof password === 'string' ? await hashPassword(password) : undefined;
    const logged = password === undefined ? {} : { password: password === null ? 'removed' : 'changed' };
    await this.#changeUser(asking, name, { ...change, ...logged }, (before = NEW_USER) => {
      const kept = [...(roles ?? before.roles), ...grant].filter((role) => !revoke.includes(role));
      return {
        ...before,
        roles: [...new Set(kept)],
        ...(password !== undefined && { password: hashed }),
        ...(requestsPerSecond !== undefined && { requestsPerSecond: requestsPerSecond ?? undefined }),
      };
    });
  }

  /** With all of its tokens. Nothing happens where there is none. */
  async deleteUser(asking: Asking, name: string): Promise<void> {
    await this.#changeUser(asking, name, 'deleted', () => undefined);
  }

  /** The only call that returns the token. */
  async createToken(asking: Asking, name: string): Promise<TokenResponse> {
    const token = randomBytes(TOKEN_BYTES).toString('base64url');
    const sha256 = digestOf(token).toString('hex');
    await this.addToken(asking, name, sha256);
    return { id: tokenId(sha256), token };
  }

  /** One whose digest is known. */
  async addToken(asking: Asking, name: string, sha256: string): Promise<void> {
    await this.#changeUser(asking, name, { token: tokenId(sha256) }, (before) => {
      if (before === undefined) throw conflict(`there is no user ${name}; make it first`);
      return withToken(before, sha256);
    });
  }

  /** Somebody who may do everything, with the token of this digest. */
  async addAdmin(asking: Asking, name: string, sha256: string): Promise<void> {
    const change = { grant: [ADMIN_ROLE], token: tokenId(sha256) };
    await this.#changeUser(asking, name, change, (before = NEW_USER) =>
      withToken({ ...before, roles: [...new Set([...before.roles, ADMIN_ROLE])] }, sha256),
    );
  }

  async revokeToken(asking: Asking, name: string, id: string): Promise<void> {
    await this.#changeUser(asking, name, { revokedToken: id }, (before) => {
      const tokens = before?.tokens.filter((token) => token.id !== id) ?? [];
      if (before === undefined || tokens.length === before.tokens.length)
        throw conflict(`${name} has no token ${id}; GET /auth lists them`);
      return { ...before, tokens };
    });
  }

  /** Makes the role where there is none. */
  async changeRole(asking: Asking, name: string, change: RoleChange): Promise<void> {
    if (name === ADMIN_ROLE) throw conflict(`${ADMIN_ROLE} may do everything, and can't be changed`);
    const { rules, grant = [], revoke = [] } = change;
    const gone = new Set([...revoke, ...grant.map(({ prefix }) => prefix)]);
    await this.#change(asking, 'role', name, { rules, grant, revoke }, (before = { rules: [] }) => {
      const kept = (rules ?? before.rules).filter(({ prefix }) => !gone.has(prefix));
      return { rules: [...kept, ...grant] };
    });
  }

  async deleteRole(asking: Asking, name: string): Promise<void> {
    const holders = [...this.#parts.users.users].filter(([, { record }]) => record.roles.includes(name));
    if (holders.length > 0)
      throw conflict(
        `${holders.map(([user]) => user).join(', ')} still have the role ${name}; revoke it first`,
      );
    await this.#change(asking, 'role', name, 'deleted', () => undefined);
  }

  async setQuota(asking: Asking, limits: QuotaLimits): Promise<void> {
    const { prefix } = limits;
    const { status } = await asking.service.changeQuota({ op: 'quota', ...limits });
    if (status === 'too-large')
      throw conflict(
        `there are ${QUOTAS_MAX} quotas already, or more than ${PREFIX_KEYS_MAX} keys begin with ${JSON.stringify(prefix)}: set its quota before it grows`,
      );
    this.#log(asking, 'quota', prefix, limits);
  }

  /** Whether all nodes ask for credentials, those without `auth.clients` too. */
  async require(asking: Asking, value: boolean): Promise<void> {
    if (value && !this.#parts.arePeersChecked())
      throw conflict(
        'whoever reaches rpcAddr could write without credentials: give every node the same auth.peerSecret first',
      );
    if (value && !this.#hasAdmin())
      throw conflict('nobody could undo it: make a user with the role admin and a token first');
    await this.#change(asking, 'setting', REQUIRED_SETTING, { value }, () => ({ value }));
  }

  /** Nobody is to lock out everybody. */
  async #changeUser(
    asking: Asking,
    name: string,
    change: unknown,
    make: (before: UserRecord | undefined) => UserRecord | undefined,
  ): Promise<void> {
    await this.#change(asking, 'user', name, change, (before) => {
      const next = make(before);
      if (this.#parts.users.isRequired && this.#hasAdmin() && !this.#hasAdmin(new Map([[name, next]])))
        throw conflict(`${name} is the last user who may do everything, and nodes ask for credentials`);
      return next;
    });
  }

  #hasAdmin(changed: ReadonlyMap<string, UserRecord | undefined> = new Map()): boolean {
    return [...this.#parts.users.users].some(([name, { record }]) => {
      const user = changed.has(name) ? changed.get(name) : record;
      if (user?.roles.includes(ADMIN_ROLE) !== true) return false;
      return user.tokens.length > 0 || (this.#parts.takesPasswords === true && user.password !== undefined);
    });
  }

  /** @param change for the log */
  async #change<Kind extends AuthKind>(
    asking: Asking,
    kind: Kind,
    name: string,
    change: unknown,
    make: (before: RecordOf[Kind] | undefined) => RecordOf[Kind] | undefined,
  ): Promise<void> {
    const { users } = this.#parts;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const before: Stored<RecordOf[Kind]> | undefined = users.find(kind, name);
      const next = make(before?.record);
      if (before === undefined && next === undefined) return;
      if (before === undefined && users.users.size + users.roles.size >= RECORDS_MAX)
        throw conflict(`there are ${RECORDS_MAX} users and roles already; delete some first`);
      const record = next === undefined ? {} : { record: checkedRecord(kind, name, next) };
      const ifRevision = before?.revision ?? 0;
      const result = await asking.service.changeAuth({ op: 'auth', kind, name, ifRevision, ...record });
      if (result.status !== 'revision-mismatch') {
        this.#log(asking, kind, name, change);
        return;
      }
    }
    throw new ServiceError('overloaded', `others change the ${kind} ${name} all the time`);
  }

  /** Logs who changed what, for the audit trail. */
  #log({ by }: Asking, kind: AuthKind | 'quota', name: string, change: unknown): void {
    const { client, remote: address = '' } = by;
    const who = { ...(client !== undefined && { name: client }), address };
    this.#parts.logger.info(
      { event: 'access-changed', client: who, [kind]: name, change },
      `the ${kind} ${name} was changed`,
    );
  }
}

/** Refuses what nodes could not read. */
function checkedRecord<Kind extends AuthKind>(kind: Kind, name: string, record: RecordOf[Kind]): Buffer {
  const bytes = encodeRecord(record);
  if (bytes.length <= AUTH_RECORD_BYTES_MAX && readRecord(kind, bytes) !== undefined) return bytes;
  throw conflict(
    `${name} would have more than ${ENTRIES_MAX} roles, tokens or rules, or more than ${AUTH_RECORD_BYTES_MAX} bytes of them`,
  );
}

/** The start of its digest. */
function tokenId(sha256: string): string {
  return sha256.slice(0, 8);
}

/** Once, however often it is added. */
function withToken(user: UserRecord, sha256: string): UserRecord {
  const others = user.tokens.filter((token) => token.sha256 !== sha256);
  return { ...user, tokens: [...others, { id: tokenId(sha256), sha256, createdMs: Date.now() }] };
}

function conflict(why: string): ServiceError {
  return new ServiceError('auth-conflict', why);
}
