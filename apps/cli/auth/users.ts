/** The commands of `kv auth` about users. */

import { closest, distance } from 'fastest-levenshtein';
import { quote } from 'shlex';
import { TENANTS_LIMIT_MAX, listLimitUses } from '../../../api/inspection/tenants.js';
import type { AuthResponse, UserChange } from '../../../api/types.js';
import { formatSizeBytes } from '../../../api/units.js';
import { messageOf } from '../../../configs/problem.js';
import { LIMITS_HEAD, describeLimitUses, fetchTenants } from '../cluster/tenants.js';
import { decodeStdin, openStdin, type Context, type YesFlag } from '../context.js';
import { print, warn } from '../output.js';
import { applyChange, commandWords, type Effect } from './apply-change.js';
import { warnIfRolesNarrow } from './narrowed-rights.js';
import { toTokenId } from './revoke-token.js';

type User = AuthResponse['users'][number];

export async function listUsers(context: Context): Promise<void> {
  const { client, format, signal } = context;
  const status = await client.auth.status({ signal });
  const nodes = format === 'table' ? await fetchUsage(context) : undefined;
  const rows = status.users.map((user) => [
    user.name,
    user.roles.join(', '),
    user.tokens
      .map(
        ({ id, created, label }) =>
          `${id} of ${created.slice(0, 10)}${label === undefined ? '' : ` (${label})`}`,
      )
      .join(', '),
    ...(nodes === undefined ? [] : [describeLimitUses(listLimitUses(nodes, user.name, user))]),
  ]);
  await print(format, [status], ['user', 'roles', 'tokens', LIMITS_HEAD], rows);
}

/** Without the usage, the limits are still worth showing. */
function fetchUsage(context: Context) {
  return fetchTenants(context, TENANTS_LIMIT_MAX).catch((error: unknown) => {
    context.signal.throwIfAborted();
    warn(`could not read current usage: ${messageOf(error)}`);
    return [];
  });
}

interface UserFlags extends YesFlag {
  readonly roles?: readonly string[];
  readonly rate?: string;
  readonly operations?: number;
  readonly bytes?: number;
  readonly password?: true;
}

export async function setUser(context: Context, name: string, flags: UserFlags): Promise<void> {
  const { roles, rate, operations, bytes } = flags;
  const perSecond = Number(rate);
  if (rate !== undefined && !(perSecond >= 0)) throw new Error('--rate must be a number, such as 100');
  await changeUser(context, name, flags, {
    ...(roles !== undefined && { roles }),
    ...(rate !== undefined && { requestsPerSecond: perSecond === 0 ? null : perSecond }),
    ...(operations !== undefined && { operationsPerSecond: operations === 0 ? null : operations }),
    ...(bytes !== undefined && { bytesPerSecond: bytes === 0 ? null : bytes }),
  });
}

export async function changeUser(context: Context, name: string, flags: UserFlags, change: UserChange) {
  const { client, signal } = context;
  const status = await client.auth.status({ signal });
  const { users } = status;
  if (change.revoke !== undefined) refuseTokens([name, ...change.revoke], users);
  const before = users.find((user) => user.name === name);
  const effect =
    before === undefined
      ? describeCreation(name, change, users)
      : (findLostRoles(before, change) ?? findAbsentRoles(before, change));
  await applyChange(context, flags, effect, async () => {
    // The password is read after the question, since both answers come from the same input.
    const password = flags.password === true && { password: await firstLine(context) };
    await client.auth.setUser(name, { ...change, ...password }, { signal });
  });
  warnIfRolesNarrow(status, name, change.roles ?? [...(before?.roles ?? []), ...(change.grant ?? [])]);
}

/** `kv auth revoke` is easily mistaken for `kv auth tokens revoke`. */
function refuseTokens(words: readonly string[], users: readonly User[]): void {
  const names = new Set(users.flatMap(({ name, roles }) => [name, ...roles]));
  const ids = words.filter((word) => !names.has(word)).map(toTokenId);
  for (const { name, tokens } of users) {
    const token = tokens.find(({ id }) => ids.includes(id));
    if (token === undefined) continue;
    const command = commandWords('tokens revoke', [name, token.id]).map(quote).join(' ');
    throw new Error(
      `no role was removed, because you passed a token; to revoke the token: kv auth ${command}`,
    );
  }
}

/**
 * Asks only if no roles are given or the name looks like a typo, since a new name with roles is the
 * usual way to create a user.
 */
function describeCreation(name: string, { roles }: UserChange, users: readonly User[]): Effect {
  const near = closest(name, ['', ...users.map((user) => user.name)]);
  const hint =
    near !== '' && distance(name, near) <= Math.min(2, name.length / 2) ? ` (did you mean ${near}?)` : '';
  return {
    question: roles === undefined || hint !== '' ? `There is no user ${name}${hint}. Create it?` : undefined,
    report: `created the user ${name}${hint}`,
    undo: [commandWords('users delete', [name])],
  };
}

function findLostRoles({ name, roles }: User, change: UserChange): Effect | undefined {
  const lost = roles.filter((role) => change.roles?.includes(role) === false);
  if (lost.length === 0) return undefined;
  const what = `the ${lost.length === 1 ? 'role' : 'roles'} ${lost.join(', ')} from ${name}`;
  return {
    question: `Also remove ${what}? "kv auth grant" only adds roles.`,
    report: `removed ${what}`,
    undo: [commandWords('grant', [name, ...lost])],
  };
}

function findAbsentRoles({ name, roles }: User, { revoke = [] }: UserChange): Effect | undefined {
  const absent = revoke.filter((role) => !roles.includes(role));
  if (absent.length === 0) return undefined;
  return {
    report: `${name} does not have the ${absent.length === 1 ? 'role' : 'roles'} ${absent.join(', ')}`,
  };
}

export async function deleteUser(context: Context, name: string, flags: YesFlag): Promise<void> {
  const { client, signal } = context;
  const user = (await client.auth.status({ signal })).users.find((one) => one.name === name);
  const effect = user === undefined ? { report: `there is no user ${name}` } : describeDeletion(user);
  await applyChange(context, flags, effect, () => client.auth.deleteUser(name, { signal }));
}

function describeDeletion(user: User): Effect {
  const { name, roles, tokens, requestsPerSecond, operationsPerSecond, bytesPerSecond } = user;
  const secrets = [
    ...(tokens.length === 0 ? [] : [tokens.length === 1 ? 'its token' : `its ${tokens.length} tokens`]),
    ...(user.hasPassword ? ['its password'] : []),
  ].join(' and ');
  const what = `the user ${name}${secrets === '' ? '' : `, along with ${secrets}, which can't be restored`}`;
  const options = [
    ...(roles.length === 0 ? [] : ['--roles', roles.join(',')]),
    ...(requestsPerSecond === undefined ? [] : ['--rate', String(requestsPerSecond)]),
    ...(operationsPerSecond === undefined ? [] : ['--operations', String(operationsPerSecond)]),
    ...(bytesPerSecond === undefined ? [] : ['--bytes', formatSizeBytes(bytesPerSecond)]),
  ];
  return {
    question: secrets === '' ? undefined : `Delete ${what}?`,
    report: `deleted ${what}`,
    undo: [commandWords('users set', [name], options)],
  };
}

async function firstLine(context: Context): Promise<string> {
  const chunks: Buffer[] = [];
  for await (const chunk of openStdin(context)) {
    chunks.push(chunk);
    if (chunk.includes('\n')) break;
  }
  const [line = ''] = decodeStdin(Buffer.concat(chunks)).split(/\r?\n/);
  if (line === '') throw new Error('--password expects the password on standard input');
  return line;
}
