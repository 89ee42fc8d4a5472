/** An embedded node without ports, its copies and its successors, around one archive. */

import { spawnSync } from 'node:child_process';
import { cpSync, readdirSync, rmSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { s3Error } from '../../../scripts/bench/systems/memory-s3.js';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import type * as Embedded from '../../../server/embedded/index.js';
import { temporaryTarget } from '../../backup/archive.js';
import { KEY, startS3 } from '../../backup/s3.js';

const { startNode } = (await import(import.meta.resolve('quorumkv/node'))) as typeof Embedded;

async function start(t: ExecutionContext, dataDir: string, settings: Omit<Embedded.NodeSettings, 'raft'>) {
  const lines: string[] = [];
  const log = ({ why }: Record<string, unknown>, message: string): void =>
    void lines.push(`${message} ${String(why)}`);
  const logger = { debug: log, info: log, warn: log, error: log };
  const node = await startNode({ raft: { nodeID: 'a', dataDir }, ...settings }, { logger });
  t.teardown(() => node.stop());
  const logged = async (pattern: RegExp): Promise<string> => {
    while (!lines.some((line) => pattern.test(line))) await delay(20);
    return lines.find((line) => pattern.test(line))!;
  };
  return Object.assign(node, { logged });
}

const createFolder = (t: ExecutionContext): string => temporaryTarget(t).location;

async function setUp(t: ExecutionContext) {
  const [from, to] = [createFolder(t), createFolder(t)];
  const backups = { to: createFolder(t), restore: 'if-exists' } as const;
  const original = await start(t, from, { backups });
  await original.kv.set('colour', 'blue');
  const verify = () =>
    spawnSync(process.execPath, [path.join(ROOT, 'bin/kv.js'), 'backups', 'verify', '--from', backups.to], {
      encoding: 'utf8',
    });
  return { original, backups, from, to, verify, copy: () => cpSync(from, to, { recursive: true }) };
}

test('the copy of a running node leaves it the archive, until an operator accepts the copy', async (t) => {
  const { original, backups, to, copy } = await setUp(t);
  copy();
  const { message: reason } = await t.throwsAsync(start(t, to, { backups }), {
    code: 'data-directory',
    message: /the original node may still be writing to the archive/,
  });
  for (let at = 0; at < 20; at += 1) await original.kv.set(`key${at}`, 'x');

  const other = { to: createFolder(t) };
  cpSync(path.join(backups.to, 'generations'), path.join(other.to, 'generations'), { recursive: true });
  const cluster = { acceptCopy: /acceptCopy: (\S+)/.exec(reason)![1] };
  t.is(await (await start(t, to, { backups: other, cluster })).kv.get('colour'), 'blue');

  await original.stop();
  t.is(await (await start(t, createFolder(t), { backups })).kv.count(), 21);
});

test('the copy of a running node serves with an archive of its own', async (t) => {
  const { to, copy } = await setUp(t);
  copy();
  const node = await start(t, to, { backups: { to: path.join(createFolder(t), 'new') } });
  t.is(await node.kv.get('colour'), 'blue');
});

test('the copy of a stopped node goes on, and the archive tells if the original does too', async (t) => {
  const { original, backups, from, to, copy, verify } = await setUp(t);
  await original.stop();
  copy();
  const moved = await start(t, to, { backups });
  await moved.kv.set('colour', 'green');
  await moved.stop();
  t.is(verify().status, 0);
  const returned = await start(t, from, { backups: { to: backups.to } });
  await returned.kv.set('colour', 'red');
  await returned.logged(/backups have stopped/);
  await returned.stop();
  t.regex(verify().stdout, /two clusters .* then delete generations.*not intact/s);
});

test('nodes that end before their first full backup need no operator on their next disk', async (t) => {
  const s3 = await startS3(t);
  const backups = { to: 's3://bucket', s3: { endpoint: s3.endpoint, ...KEY }, restore: 'if-exists' } as const;
  s3.intercept = ({ url }, serve) => (String(url).includes('.snap') ? s3Error(403, 'AccessDenied') : serve());
  for (const disk of [createFolder(t), createFolder(t)]) {
    const node = await start(t, disk, { backups });
    t.regex(await node.logged(/can't be archived|waiting to restore/), /full backups can't be archived/);
    await node.stop();
  }
  s3.intercept = (_request, serve) => serve();
  const node = await start(t, createFolder(t), { backups });
  await node.kv.queue('mail').enqueue('hello');
  await node.kv.set('colour', 'blue');
  await node.stop();
  t.is(await (await start(t, createFolder(t), { backups })).kv.get('colour'), 'blue');
});

test('an archive that has lost its full backups is not taken for an unused one', async (t) => {
  const { original, backups, to } = await setUp(t);
  await original.stop();
  for (const name of readdirSync(backups.to))
    if (name === 'full' || name === 'generations') rmSync(path.join(backups.to, name), { recursive: true });
  const next = await start(t, to, { backups });
  t.regex(await next.logged(/waiting to restore|^ready/), /the archive has no full backup/);
});
