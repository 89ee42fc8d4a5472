/** The commands of `kv auth` about roles. */

import type { AccessRule } from 'quorumkv-client';
import { quote } from 'shlex';
import { describeKeys } from '../../../api/rules.js';
import type { Context, YesFlag } from '../context.js';
import { print } from '../output.js';
import { applyChange, commandWords, type Effect } from './apply-change.js';
import { warnIfRuleNarrows } from './narrowed-rights.js';

export async function listRoles({ client, format, signal }: Context): Promise<void> {
  const { roles } = await client.auth.status({ signal });
  const rows = roles.flatMap(({ name, rules, ranges = [] }) => [
    ...rules.map(({ right, prefix }) => [name, right, prefix]),
    ...ranges.map((rule) => [name, rule.right, describeKeys(rule)]),
  ]);
  await print(format, [{ roles }], ['role', 'right', 'prefix'], rows);
}

async function findRole({ client, signal }: Context, name: string) {
  return (await client.auth.status({ signal })).roles.find((role) => role.name === name);
}

const allowWords = (role: string, { right, prefix }: AccessRule): string[] =>
  commandWords('allow', [role, right, prefix]);

const describeRule = ({ right, prefix }: AccessRule): string => `${right} ${quote(prefix)}`;

const describeCreation = (name: string): Effect => ({
  report: `created the role ${name}`,
  undo: [commandWords('roles delete', [name])],
});

export async function allow(context: Context, name: string, right: AccessRule['right'], prefix: string) {
  const { client, signal } = context;
  const status = await client.auth.status({ signal });
  const role = status.roles.find((one) => one.name === name);
  const old = role?.rules.find((rule) => rule.prefix === prefix && rule.right !== right);
  const replaced = old && {
    report: `replaced the rule ${describeRule(old)} in role ${name}`,
    undo: [allowWords(name, old)],
  };
  await applyChange(context, {}, role === undefined ? describeCreation(name) : replaced, () =>
    client.auth.setRole(name, { grant: [{ prefix, right }] }, { signal }),
  );
  warnIfRuleNarrows(status, { role: name, right, prefix });
}

export async function forget(context: Context, name: string, prefix: string, flags: YesFlag): Promise<void> {
  const { client, signal } = context;
  const role = await findRole(context, name);
  const old = role?.rules.find((rule) => rule.prefix === prefix);
  let effect: Effect | undefined;
  if (role === undefined)
    effect = { question: `There is no role ${name}. Create it without rules?`, ...describeCreation(name) };
  else if (old !== undefined)
    effect = {
      report: `removed the rule ${describeRule(old)} from role ${name}`,
      undo: [allowWords(name, old)],
    };
  // A role with etcd API ranges gets no such report, since the command may remove one of them.
  else if (role.ranges === undefined) effect = { report: `${name} has no rule for ${quote(prefix)}` };
  await applyChange(context, flags, effect, () =>
    client.auth.setRole(name, { revoke: [prefix] }, { signal }),
  );
}

export async function deleteRole(context: Context, name: string): Promise<void> {
  const { client, signal } = context;
  const role = await findRole(context, name);
  const ranges = (role?.ranges ?? []).map((rule) => `${rule.right} ${describeKeys(rule)}`);
  const lost = ranges.length === 0 ? '' : `, whose etcd permissions were ${ranges.join(', ')}`;
  const effect = {
    report: role === undefined ? `there is no role ${name}` : `deleted the role ${name}${lost}`,
    undo: (role?.rules ?? []).map((rule) => allowWords(name, rule)),
  };
  await applyChange(context, {}, effect, () => client.auth.deleteRole(name, { signal }));
}
