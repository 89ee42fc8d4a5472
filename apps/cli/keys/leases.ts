/** `kv lease …`: grants, renews, lists and revokes leases. */

import { setTimeout as delay } from 'node:timers/promises';
import type { LeaseResponse } from 'quorumkv-client';
import { formatDuration } from '../../../api/format/format-duration.js';
import type { KVCommand } from '../command.js';
import type { Context } from '../context.js';
import { parseTtl } from '../options.js';
import { print, printLine, printable, write, type Cell } from '../output.js';

const HEAD = ['lease', 'ttl', 'left', 'keys'];

export function addLeaseCommands(program: KVCommand): void {
  const lease = program
    .command('lease')
    .description('Manage leases. Unless a lease is kept alive, its keys are deleted together.');
  lease
    .add('grant', 'Create a lease, and print its id.', grant)
    .examples(`
  id=$(kv lease grant 30s --output plain)
  kv set services/web 10.0.0.7 --lease $id
  kv lease keep-alive $id`)
    .argument('<ttl>', 'the time to live, such as 30s', parseTtl);
  lease
    .add('keep-alive <id>', 'Keep a lease alive until Ctrl-C.', keepAlive)
    .option('--once', 'renew it once, and exit');
  lease.add('revoke <id>', 'Delete a lease and its keys, and print the number of keys.', revoke);
  lease.add('list', 'Print all leases.', list);
  lease.add('timetolive <id>', "Print a lease's remaining time and its keys.", timeToLive);
}

async function grant({ client, format, signal }: Context, ttlMs: number): Promise<void> {
  const id = await client.leases.grant(ttlMs, { signal });
  await printLine(format, { id, ttlMs }, id, `granted lease ${id} for ${formatDuration(ttlMs)}`);
}

/** Runs until Ctrl-C, which makes the delay reject. */
async function keepAlive(
  { client, format, signal }: Context,
  id: string,
  { once = false }: { readonly once?: boolean },
): Promise<void> {
  for (;;) {
    const ttlMs = await client.leases.keepAlive(id, { signal });
    await printLine(format, { id, ttlMs }, ttlMs, `renewed lease ${id} for ${formatDuration(ttlMs)}`);
    if (once) return;
    await delay(ttlMs / 3, undefined, { signal });
  }
}

async function revoke({ client, format, signal }: Context, id: string): Promise<void> {
  const deleted = await client.leases.revoke(id, { signal });
  await printLine(format, { id, deleted }, deleted, `revoked lease ${id}, deleted ${deleted} keys`);
}

async function list({ client, format, signal }: Context): Promise<void> {
  const leases = await client.leases.list({ signal });
  await print(format, leases, HEAD, format === 'plain' ? leases.map(({ id }) => [id]) : leases.map(rowOf));
}

async function timeToLive({ client, format, signal }: Context, id: string): Promise<void> {
  const lease = await client.leases.get(id, { signal });
  await print(format, [lease], HEAD, [format === 'plain' ? [lease.ttlLeftMs] : rowOf(lease)]);
  if (format === 'table')
    for (const key of lease.keys ?? []) await write(process.stdout, `${printable(key)}\n`);
}

function rowOf({ id, ttlMs, ttlLeftMs, keyCount }: LeaseResponse): Cell[] {
  return [id, { ms: ttlMs }, { ms: ttlLeftMs }, keyCount];
}
