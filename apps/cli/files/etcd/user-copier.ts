/**
 * Gives the cluster the users and roles of etcd. It never grants more than etcd did, and never
 * changes a user or role that the cluster had before. What it can't do, it leaves to the operator.
 */

import { KVError } from 'quorumkv-client';
import { NAME_PATTERN } from '../../../../api/limits.js';
import { describeKeys } from '../../../../api/rules.js';
import type { AuthResponse, RangeRule } from '../../../../api/types.js';
import { ENUMS, type Received } from '../../../../api/etcd/messages.js';
import { toRuleKeys } from '../../../../api/etcd/rule-keys.js';
import type { Context } from '../../context.js';
import type { Users } from './stores.js';

const { READ, READWRITE } = ENUMS.PermissionType;
/** The role that allows everything, in etcd and in the cluster. */
const [ROOT, ADMIN] = ['root', 'admin'];

export interface CopiedUsers {
  readonly users: number;
  readonly roles: number;
  /** What the operator must do before clients have the rights that they had. */
  readonly todo: readonly string[];
}

type Kind = 'user' | 'role';

export class UserCopier {
  readonly #auth: Context['client']['auth'];
  readonly #options: Pick<Context, 'signal'>;
  /** The users and roles that this copier has created, which a later copy may change or delete. */
  readonly #own = { user: new Set<string>(), role: new Set<string>() };
  #todo: string[] = [];

  constructor({ client, signal }: Context) {
    this.#auth = client.auth;
    this.#options = { signal };
  }

  async copy(source: Users): Promise<CopiedUsers> {
    this.#todo = [];
    const before = await this.#auth.status(this.#options);
    const roles = new Set<string>();
    for (const role of source.roles)
      if (role.name !== ROOT && (await this.#copyRole(role, before))) roles.add(role.name);
    const users = new Set<string>();
    for (const { name, roles: given } of source.users) {
      const granted = given.filter((role) => role === ROOT || roles.has(role));
      if (
        await this.#copyUser(
          name,
          granted.map((role) => (role === ROOT ? ADMIN : role)),
          before,
        )
      )
        users.add(name);
    }
    await this.#deleteOthers(users, roles);
    const canLogIn = new Set(
      before.users.filter((user) => user.hasPassword || user.tokens.length > 0).map(({ name }) => name),
    );
    const lockedOut = [...users].filter((name) => !canLogIn.has(name));
    if (lockedOut.length > 0)
      this.#todo.push(
        `these users have no password or token yet: ${lockedOut.join(', ')}; for each that ` +
          'doesn\'t log in with a certificate, run "kv auth users set NAME --password"',
      );
    return { users: users.size, roles: roles.size, todo: this.#todo };
  }

  /** Resolves with whether the cluster has the role, with no more than its permissions in etcd. */
  async #copyRole({ name, keyPermission }: Received<'StoredRole'>, before: AuthResponse): Promise<boolean> {
    const wanted = keyPermission.map(({ permType, key, range_end: end }) => ({
      rule: { ...toRuleKeys(key, end), right: permType === READ ? 'read' : 'write' } as const,
      // In quorumkv, write access includes read access, so a write-only permission would grow.
      isWider: permType !== READ && permType !== READWRITE,
    }));
    const existing = this.#own.role.has(name) ? undefined : before.roles.find((role) => role.name === name);
    const ranges =
      existing === undefined
        ? wanted.filter(({ isWider }) => !isWider).map(({ rule }) => rule)
        : (existing.ranges ?? []);
    if (existing === undefined) {
      if (!(await this.#write('role', name, () => this.#auth.setRole(name, { ranges }, this.#options))))
        return false;
    } else if (
      existing.rules.length > 0 ||
      !ranges.every((one) => wanted.some(({ rule }) => isSame(rule, one)))
    ) {
      this.#todo.push(
        `the cluster already has a different role named ${name}, so it was not granted to any ` +
          'user; if it is correct, grant it with "kv auth grant"',
      );
      return false;
    }
    for (const { rule, isWider } of wanted) {
      if (ranges.some((one) => isSame(rule, one))) continue;
      const [what, type] = isWider
        ? ['write without reading', 'readwrite']
        : [rule.right, rule.right === 'read' ? 'read' : 'readwrite'];
      this.#todo.push(
        `the role ${name} did not get its permission to ${what} ${describeKeys(rule)}; grant ` +
          `${type} with "etcdctl role grant-permission"`,
      );
    }
    return true;
  }

  async #copyUser(name: string, roles: readonly string[], before: AuthResponse): Promise<boolean> {
    const existing = this.#own.user.has(name) ? undefined : before.users.find((user) => user.name === name);
    if (existing === undefined)
      return this.#write('user', name, () => this.#auth.setUser(name, { roles }, this.#options));
    const missing = roles.filter((role) => !existing.roles.includes(role));
    if (missing.length > 0)
      this.#todo.push(
        `the cluster already has a user named ${name}; if it is the same user, run "kv auth ` +
          `grant ${name} ${missing.join(' ')}"`,
      );
    return true;
  }

  /** Resolves with false if the cluster can't have such a user or role. */
  async #write(kind: Kind, name: string, write: () => Promise<void>): Promise<boolean> {
    let reason = 'names are limited to 64 letters, digits and ._@-';
    try {
      if (NAME_PATTERN.test(name)) {
        await write();
        this.#own[kind].add(name);
        return true;
      }
    } catch (error) {
      if (!(error instanceof KVError) || !['auth-conflict', 'bad-request'].includes(error.code)) throw error;
      reason = error.message;
    }
    this.#todo.push(
      `the ${kind} ${JSON.stringify(name)} was not copied (${reason}); create a replacement with ` +
        '"kv auth"',
    );
    return false;
  }

  /** etcd may have deleted some since an earlier copy. */
  async #deleteOthers(users: ReadonlySet<string>, roles: ReadonlySet<string>): Promise<void> {
    for (const name of this.#own.user)
      if (!users.has(name) && this.#own.user.delete(name)) await this.#auth.deleteUser(name, this.#options);
    // Roles are emptied instead of deleted: one that the operator has assigned can't be deleted.
    for (const name of this.#own.role)
      if (!roles.has(name)) await this.#auth.setRole(name, { rules: [] }, this.#options);
  }
}

function isSame(one: RangeRule, other: RangeRule): boolean {
  return one.right === other.right && describeKeys(one) === describeKeys(other);
}
