/** `kv auth …`: users, roles and tokens of the cluster. */

import { Argument, Option } from 'commander';
import type { KVCommand } from '../command.js';
import type { Context, YesFlag } from '../context.js';
import { parseCount, parseRoles, parseSize } from '../options.js';
import { printLine } from '../output.js';
import { listQuotas, setQuota } from './quotas.js';
import { revokeTokens } from './revoke-token.js';
import { allow, deleteRole, forget, listRoles } from './roles.js';
import { changeUser, deleteUser, listUsers, setUser } from './users.js';

export function addAuthCommands(program: KVCommand): void {
  const auth = program.addGroup('auth', 'Manage users, roles, tokens and quotas.', listUsers).examples(
    `
  kv auth allow app write app/          the role app may write keys that start with app/
  kv auth allow app deny app/secret/    the longest matching prefix wins
  kv auth users set alice --roles app
  kv auth tokens create alice           prints a token for KV_TOKEN, once
  kv auth tokens revoke alice 1a2b3c4d
  kv auth enable                        require credentials on every node

Create the first administrator with kv-server --add-admin NAME.`,
  );
  addUsers(auth);
  addRoles(auth);
  addQuotas(auth);
  auth.add('enable', 'Make every node require credentials.', ({ client, signal }) =>
    client.auth.require(true, { signal }),
  );
  auth.add('disable', 'Stop requiring credentials, unless auth.clients is set.', ({ client, signal }) =>
    client.auth.require(false, { signal }),
  );
}

/** 0 removes a limit. */
const zeroOr = (parse: (text: string) => number) => (text: string) => (text === '0' ? 0 : parse(text));

function addUsers(auth: KVCommand): void {
  const users = auth.add('users', 'Print users, their roles, tokens and limits.', listUsers);
  users
    .add('set <name>', 'Create or change a user.', setUser)
    .option('--roles <list>', "replace the user's roles; admin allows everything", parseRoles)
    .option('--rate <number>', "requests per second; 0 uses the nodes' default limit")
    .option(
      '--operations <number>',
      "keys and jobs per second; 0 uses the nodes' default limit",
      zeroOr(parseCount),
    )
    .option(
      '--bytes <size>',
      "bytes of keys and jobs per second, such as 10MiB; 0 uses the nodes' default limit",
      zeroOr(parseSize),
    )
    .option('--password', 'read a password for etcd clients from standard input')
    .asksFirst();
  users.add('delete <name>', 'Delete a user and its tokens.', deleteUser).asksFirst();
  const changeRoles =
    (verb: 'grant' | 'revoke') => (context: Context, name: string, roles: string[], flags: YesFlag) =>
      changeUser(context, name, flags, { [verb]: roles });
  auth.add('grant <user> <role...>', 'Add roles to a user.', changeRoles('grant')).asksFirst();
  auth.add('revoke <user> <role...>', 'Remove roles from a user.', changeRoles('revoke')).asksFirst();
  const tokens = auth.add('tokens', 'Print users, their roles and tokens.', listUsers);
  tokens
    .add(
      'create <user>',
      'Create a token for a user, and print it.',
      async ({ client, format, signal }, name: string, { label }: { readonly label?: string }) => {
        const created = await client.auth.createToken(name, { label, signal });
        await printLine(format, created, created.token);
      },
    )
    .option('--label <text>', "a note about the token's purpose, shown by kv auth users");
  tokens
    .add('revoke <user>', 'Revoke tokens on every node.', revokeTokens)
    .argument('<id...>', 'as printed by kv auth users, or the token itself');
}

function addRoles(auth: KVCommand): void {
  auth
    .add('roles', 'Print roles and their rules.', listRoles)
    .add('delete <name>', 'Delete a role that no user has.', deleteRole);
  auth
    .add('allow <role>', "Set a role's access to a key prefix.", allow)
    .addArgument(new Argument('<right>').choices(['read', 'write', 'deny']))
    .argument('<prefix>', "'' matches every key");
  auth.add('forget <role> <prefix>', "Remove a role's rule for a prefix.", forget).asksFirst();
}

function orNone(parse: (text: string) => number): (text: string) => number {
  return (text) => (text === 'none' ? Infinity : parse(text));
}

function addQuotas(auth: KVCommand): void {
  auth
    .add('quotas', 'Print quotas and their usage.', listQuotas)
    .argument('[prefix]', 'print only this quota; exit with 2 if there is none');
  auth
    .add('quota <prefix>', "Set a prefix's quota. A limit that you omit stays as it is.", setQuota)
    .examples(
      `
  kv auth quota shop/ --keys 1000 --bytes 1GiB
  kv auth quota shop/ --keys 2000    keeps the byte limit
  kv auth quota shop/ --bytes none   removes the byte limit
  kv auth quota shop/ --delete
  kv auth quotas shop/               prints the quota`,
    )
    .option('--keys <number>', 'the maximum number of keys, or none', orNone(parseCount))
    .option(
      '--bytes <size>',
      'the maximum size of keys and values, such as 10MiB, or none',
      orNone(parseSize),
    )
    .addOption(new Option('--delete', 'delete the quota').conflicts(['keys', 'bytes']))
    .asksFirst();
}
