/**
 * A grant can take a right away, since the longest prefix decides: with `read config/flags/`, a
 * user who has `write config/` may no longer write the flags.
 */

import { quote } from 'shlex';
import type { AccessRule, AuthResponse, RangeRule } from '../../../api/types.js';
import { warn } from '../output.js';

type Role = AuthResponse['roles'][number];
type RoleRule = AccessRule & { readonly role: string };

/** Among rules for one prefix, as in `server/access/key-rights.ts`. */
const PRECEDENCE = { deny: 0, write: 1, read: 2 } as const;

/** For `kv auth allow`. A `deny` gets no warning there, since it says what it does. */
export function warnIfRuleNarrows({ users, roles }: AuthResponse, added: RoleRule): void {
  if (added.right !== 'read') return;
  const holders = users.filter((user) => user.roles.includes(added.role));
  if (holders.length === 0) {
    const loss = describeLoss(added, selectRoles(roles, [added.role]));
    if (loss !== undefined) warn(`the role ${added.role} ${loss}`);
  }
  const namesByLoss = new Map<string, string[]>();
  for (const user of holders) {
    const loss = describeLoss(added, selectRoles(roles, user.roles));
    if (loss === undefined) continue;
    const names = namesByLoss.get(loss) ?? [];
    names.push(user.name);
    namesByLoss.set(loss, names);
  }
  for (const [loss, names] of namesByLoss) warn(`${names.join(', ')} ${loss}`);
}

/**
 * Compares each role that a user gets with its other roles.
 *
 * @param status from before the change
 * @param names the roles that the user has after the change
 */
export function warnIfRolesNarrow(status: AuthResponse, user: string, names: readonly string[]): void {
  const before = status.users.find(({ name }) => name === user)?.roles ?? [];
  const roles = selectRoles(status.roles, names);
  for (const added of roles.filter(({ name }) => !before.includes(name))) {
    const others = roles.filter((role) => role !== added);
    for (const rule of added.rules) {
      const loss = describeLoss({ role: added.name, ...rule }, others);
      if (loss !== undefined) warn(`${user} ${loss}`);
    }
  }
}

/** No rule applies to an administrator. */
function selectRoles(roles: readonly Role[], names: readonly string[]): readonly Role[] {
  return names.includes('admin') ? [] : roles.filter(({ name }) => names.includes(name));
}

/** What a holder of these roles loses by the added rule; undefined if that is nothing. */
function describeLoss(added: RoleRule, roles: readonly Role[]): string | undefined {
  const { prefix, right } = added;
  const old = findDecidingRule(roles, prefix);
  if (old === undefined || right === 'write' || old.right === 'deny' || old.right === right) return undefined;
  const hasRange = roles.some(({ ranges = [] }) => ranges.some((range) => allowsWrites(range, prefix)));
  if (right === 'read' && (old.prefix === prefix || hasRange)) return undefined;
  const lost = right === 'deny' && old.right === 'write' ? 'read or write' : old.right;
  const why = old.prefix === prefix ? 'deny wins for the same prefix' : 'the longest matching prefix wins';
  return (
    `may not ${lost} ${quote(prefix)}, because the rule ${describeRule(added)} overrides ` +
    `${describeRule(old)}; ${why}`
  );
}

function findDecidingRule(roles: readonly Role[], key: string): RoleRule | undefined {
  return roles
    .flatMap(({ name, rules }) =>
      rules.filter(({ prefix }) => key.startsWith(prefix)).map((rule) => ({ role: name, ...rule })),
    )
    .sort((a, b) => b.prefix.length - a.prefix.length || PRECEDENCE[a.right] - PRECEDENCE[b.right])[0];
}

/** Whether a permission of the etcd API, which no `read` overrides, covers the whole prefix. */
function allowsWrites(range: RangeRule, prefix: string): boolean {
  if (range.right !== 'write' || 'key' in range) return false;
  const { start, end } = range;
  return start <= prefix && (end === undefined || (prefix < end && !end.startsWith(prefix)));
}

function describeRule({ right, prefix, role }: RoleRule): string {
  return `${right} ${quote(prefix)} (role ${role})`;
}
