/**
 * The `Auth` service. Rules here apply to prefixes, and `write` includes `read`; any other
 * permission is refused. etcd's role `root` is the role `admin`.
 */

import { bytesOfKey } from '../../api/byte-keys.js';
import type { AccessRule, AuthResponse } from '../../api/types.js';
import type { KeyRange } from '../../kv/rows.js';
import { EVERY_KEY, KeyRights } from '../access/key-rights.js';
import { isValidName } from '../access/records.js';
import type { UserAdmin } from '../access/user-admin.js';
import { ADMIN_ROLE } from '../access/users.js';
import { bufferOf, prefixOf } from './keys.js';
import type { CallRunner } from './protocol/call-runner.js';
import type { Call } from './protocol/call.js';
import { ENUMS, type Message, type Received } from './protocol/messages.js';
import type { Handlers } from './protocol/methods.js';
import { EtcdError } from './protocol/status.js';

const ROOT = 'root';

export function authHandlers(users: UserAdmin, runner: Pick<CallRunner, 'authenticate'>): Handlers {
  return {
    ...withReadBarrier({ ...userHandlers(users), ...roleHandlers(users) }),
    async 'etcdserverpb.Auth/Authenticate'({ name, password }, call) {
      return {
        token: (await runner.authenticate(name, password, call)) ?? fail('authentication is not enabled'),
      };
    },
  };
}

type AnyHandler = (request: never, call: Call) => object;

/** Makes each handler wait until this node has applied all changes from before the call. */
function withReadBarrier(handlers: Handlers): Handlers {
  const wrapped = Object.entries(handlers).map(([name, handler]) => [
    name,
    async (request: never, call: Call) => {
      await call.service.read([], 'linearizable');
      return (handler as AnyHandler)(request, call);
    },
  ]);
  return Object.fromEntries(wrapped) as Handlers;
}

function userHandlers(users: UserAdmin): Handlers {
  const find = (name: string) => users.list().users.find((user) => user.name === name);
  const userNamed = (name: string) => find(name) ?? fail('user name not found');
  return {
    async 'etcdserverpb.Auth/AuthEnable'(_request, call) {
      const root = find(ROOT) ?? fail('root user does not exist');
      if (!root.roles.includes(ADMIN_ROLE)) fail('root user does not have root role');
      await users.require(call, true);
    },
    'etcdserverpb.Auth/AuthDisable': (_request, call) => users.require(call, false),
    async 'etcdserverpb.Auth/UserAdd'({ name, password, options }, call) {
      checkName(name, 'user');
      if (find(name) !== undefined) fail('user name already exists');
      await users.changeUser(call, name, options?.no_password === true ? {} : { password });
    },
    'etcdserverpb.Auth/UserGet': ({ name }) => ({
      roles: userNamed(name)
        .roles.map((role) => (role === ADMIN_ROLE ? ROOT : role))
        .sort(),
    }),
    'etcdserverpb.Auth/UserList': () => ({ users: namesOf(users.list().users) }),
    'etcdserverpb.Auth/UserDelete': ({ name }, call) => users.deleteUser(call, userNamed(name).name),
    'etcdserverpb.Auth/UserChangePassword': ({ name, password }, call) =>
      users.changeUser(call, userNamed(name).name, { password }),
    'etcdserverpb.Auth/UserGrantRole'({ user, role }, call) {
      const { name } = userNamed(user);
      const granted = role === ROOT ? ADMIN_ROLE : roleNamed(users, role).name;
      return users.changeUser(call, name, { grant: [granted] });
    },
    'etcdserverpb.Auth/UserRevokeRole'({ name, role }, call) {
      const revoked = role === ROOT ? ADMIN_ROLE : role;
      if (!userNamed(name).roles.includes(revoked)) fail('role is not granted to the user');
      return users.changeUser(call, name, { revoke: [revoked] });
    },
  };
}

function roleHandlers(users: UserAdmin): Handlers {
  return {
    async 'etcdserverpb.Auth/RoleAdd'({ name }, call) {
      checkName(name, 'role');
      if (users.list().roles.some((role) => role.name === name)) fail('role name already exists');
      // The role root is built in.
      if (name !== ROOT) await users.changeRole(call, name, { rules: [] });
    },
    'etcdserverpb.Auth/RoleGet': ({ role }) => ({
      perm: permissionsOf(
        role === ROOT ? [{ prefix: '', right: 'write' } as const] : roleNamed(users, role).rules,
      ),
    }),
    'etcdserverpb.Auth/RoleList': () => ({ roles: namesOf(users.list().roles) }),
    async 'etcdserverpb.Auth/RoleDelete'({ role }, call) {
      const { name } = roleNamed(users, role);
      for (const user of users.list().users)
        if (user.roles.includes(name)) await users.changeUser(call, user.name, { revoke: [name] });
      await users.deleteRole(call, name);
    },
    'etcdserverpb.Auth/RoleGrantPermission'({ name, perm }, call) {
      const role = roleNamed(users, name);
      if (perm === null) throw new EtcdError('INVALID_ARGUMENT', 'quorumkv: perm must be given');
      return users.changeRole(call, role.name, { grant: [ruleOf(perm)] });
    },
    'etcdserverpb.Auth/RoleRevokePermission'({ role, key, range_end: rangeEnd }, call) {
      const { name, rules } = roleNamed(users, role);
      const prefix = rulePrefixOf(key, rangeEnd);
      if (!rules.some((rule) => rule.prefix === prefix)) fail('permission is not granted to the role');
      return users.changeRole(call, name, { revoke: [prefix] });
    },
  };
}

function roleNamed(users: UserAdmin, name: string): AuthResponse['roles'][number] {
  return users.list().roles.find((role) => role.name === name) ?? fail('role name not found');
}

function namesOf(all: readonly { readonly name: string }[]): readonly string[] {
  return all.map(({ name }) => name).sort();
}

function fail(why: string): never {
  throw new EtcdError('FAILED_PRECONDITION', `etcdserver: ${why}`);
}

function checkName(name: string, kind: 'user' | 'role'): void {
  if (name === '') throw new EtcdError('INVALID_ARGUMENT', `etcdserver: ${kind} name is empty`);
  if (!isValidName(name) || (kind === 'role' && name === ADMIN_ROLE))
    throw new EtcdError('INVALID_ARGUMENT', `quorumkv: a ${kind} can't have the name ${name}`);
}

function ruleOf({ permType, key, range_end: rangeEnd }: Received<'Permission'>): AccessRule {
  const { READ, WRITE } = ENUMS.PermissionType;
  if (permType === WRITE)
    throw new EtcdError('UNIMPLEMENTED', 'quorumkv: write includes read: grant readwrite');
  return { prefix: rulePrefixOf(key, rangeEnd), right: permType === READ ? 'read' : 'write' };
}

/** The range of all keys has the empty prefix. */
function rulePrefixOf(key: Uint8Array, rangeEnd: Uint8Array): string {
  const end = bufferOf(rangeEnd);
  const isFirst = key.length === 0 || (key.length === 1 && key[0] === 0);
  const prefix = isFirst && end.equals(FIRST_KEY) ? '' : prefixOf(key, end);
  if (prefix !== undefined) return prefix;
  throw new EtcdError('UNIMPLEMENTED', 'quorumkv: permissions are for prefixes: use --prefix');
}
const FIRST_KEY = Buffer.alloc(1);

/** Converts rules to the ranges that they allow. */
function permissionsOf(rules: readonly AccessRule[]): Message<'Permission'>[] {
  const { READ, READWRITE } = ENUMS.PermissionType;
  const rights = new KeyRights(rules);
  const writable = rights.partsOf('write', EVERY_KEY);
  const readable = rights
    .partsOf('read', EVERY_KEY)
    .filter(({ start, end }) => !writable.some((part) => part.start === start && part.end === end));
  const toPermission = (permType: number, { start, end }: KeyRange): Message<'Permission'> => ({
    permType,
    key: start === undefined ? FIRST_KEY : bytesOfKey(start),
    range_end: end === undefined ? FIRST_KEY : bytesOfKey(end),
  });
  return [
    ...readable.map((part) => toPermission(READ, part)),
    ...writable.map((part) => toPermission(READWRITE, part)),
  ];
}
