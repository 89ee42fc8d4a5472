/** `kv restore --from` and `kv backups`, on the encrypted archive of one real node. */

import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { buffer } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { listFullBackups, listSegments } from '../../../../backup/catalog.js';
import type { FullBackup, SegmentObject } from '../../../../backup/names.js';
import { DirectoryTarget } from '../../../../backup/targets/directory-target.js';
import { type Value } from '../../../../apps/cli/value.js';
import { readKeyFile, type ArchiveAccess } from '../../../../backup/restore/archive-access.js';
import { replay, type Goal } from '../../../../backup/restore/replay.js';
import { verifyArchive } from '../../../../backup/restore/verify.js';
import { directory } from '../../../apps/cli/kv.js';
import { filesBelow, filesWith } from '../../../support/plain-text.js';
import { waitFor } from '../../../support/wait-for.js';
import { blocksOf, readPage, stepsOf } from '../../../docs/blocks.js';
import { matchesSome } from '../../../docs/output.js';
import { runKv } from '../../../backup/restore/steps.js';
import {
  BINARY_KEY,
  BINARY_VALUE,
  MANY,
  SECRET,
  archivedNode,
} from '../../../backup/restore/archived-node.js';

/** A copy of the archive, which the test may damage. */
async function copyArchive(t: ExecutionContext) {
  const { frozen, keyFile } = await archivedNode();
  const folder = await directory(t);
  const location = path.join(folder, 'archive');
  cpSync(frozen, location, { recursive: true });
  const target = new DirectoryTarget(location);
  const keys = await readKeyFile(keyFile);
  const { signal } = new AbortController();
  const access: ArchiveAccess = { target, keys, directory: folder, signal, progress: () => undefined };
  const segments: SegmentObject[] = [];
  for await (const segment of listSegments(target, 0)) segments.push(segment);
  const damage = (name: string, offset = 100): void => {
    const bytes = readFileSync(path.join(location, name));
    bytes[offset]! ^= 1;
    writeFileSync(path.join(location, name), bytes);
  };
  const restore = (goal: Goal) =>
    replay(access, goal, async ({ state, ...rest }) => ({
      ...rest,
      snapshot: await buffer(state.encodeBackup(undefined, () => undefined)),
    }));
  return { location, target, access, segments, fulls: await listFullBackups(target), damage, restore };
}

test.serial('a revision gives the same backup from whichever full backup it is replayed', async (t) => {
  const { last } = await archivedNode();
  const { fulls, damage, restore } = await copyArchive(t);
  const direct = await restore({ index: last });
  t.deepEqual(direct.warnings, []);
  const later = fulls.slice(1).filter(({ index }) => index <= last);
  t.true(later.length >= 3);
  for (const { name } of later) damage(name);
  const replayed = await restore({ index: last });
  t.true(replayed.snapshot.equals(direct.snapshot));
  t.deepEqual(
    replayed.warnings.map((warning) => warning.split(' ')[0]),
    later.map(({ name }) => name).reverse(),
  );
});

test.serial('damage to the version, the key id or the checksum of a full backup is damage', async (t) => {
  const { access, fulls, damage, restore } = await copyArchive(t);
  const [first, second, third] = fulls.toReversed() as [FullBackup, FullBackup, FullBackup];
  damage(first.name, 8);
  damage(second.name, 12);
  damage(third.name, third.bytes - 1);
  const messages = [first, second, third].map(
    ({ name }) => `${name} is damaged: its checksum does not match`,
  );
  t.deepEqual(
    (await restore({})).warnings,
    messages.map((one) => `${one}; the restore did not use it`),
  );
  t.deepEqual((await verifyArchive(access)).problems, messages.toReversed());
});

test.serial('a time ends the replay with the last write up to it', async (t) => {
  const { client, good } = await archivedNode();
  const { restore } = await copyArchive(t);
  let timeMs = NaN;
  for await (const { revision, time } of client.history('app/changed'))
    if (Number(revision) === good) timeMs = time!.getTime();
  t.like((await restore({ timeMs })).moment, { timeMs });
  t.true((await restore({ timeMs: timeMs - 1 })).moment.index < good);
  await t.throwsAsync(restore({ timeMs: 1 }), {
    message: /the oldest point that can be restored .* is rev/,
  });
  await t.throwsAsync(restore({ index: 1e9 }), { message: /ends at revision/ });
});

test.serial('a damaged or missing segment is named, with the newest moment before it', async (t) => {
  const { good, last } = await archivedNode();
  const { location, target, access, segments, fulls, damage, restore } = await copyArchive(t);
  t.like(await verifyArchive(access), { problems: [], spans: { length: 1 } });
  await target.delete(fulls.slice(1).map(({ name }) => name));
  const { name, firstIndex } = segments.find(({ index }) => index >= good)!;
  const remedy = `--revision ${firstIndex - 1}$`;

  damage(name);
  damage(segments.at(-1)!.name);
  await t.throwsAsync(restore({}), { message: new RegExp(`^${name} is damaged.*${remedy}`) });
  const { problems, spans } = await verifyArchive(access);
  t.deepEqual(
    problems.map((problem) => problem.split(' ')[0]),
    [name, segments.at(-1)!.name],
  );
  t.is(spans.at(-1)?.to.index, firstIndex - 1);
  t.is((await restore({ index: firstIndex - 1 })).moment.index, firstIndex - 1);

  rmSync(path.join(location, name));
  const message = new RegExp(`^revisions ${firstIndex} to \\d+ are missing.*${remedy}`);
  await t.throwsAsync(restore({ index: last }), { message });
  await t.throwsAsync(restore({ timeMs: Date.now() }), { message });
});

test.serial('a gap that a full backup ends is found, and only moments within it are lost', async (t) => {
  const { good } = await archivedNode();
  const { target, access, segments, fulls, restore } = await copyArchive(t);
  await target.delete(
    [...segments.filter(({ index }) => index >= good), ...fulls.slice(1, -1)].map(({ name }) => name),
  );
  const newest = fulls.at(-1)!;
  t.like(await verifyArchive(access), { problems: { length: 1 }, spans: { length: 2 } });
  await t.throwsAsync(restore({ timeMs: newest.timeMs - 1 }), {
    message: new RegExp(`are missing; .*; the next restorable point is revision ${newest.index} `),
  });
  t.is((await restore({})).moment.index, newest.index);
});

test.serial('what retention deletes during a verification is no damage', async (t) => {
  const { target, access, segments, fulls } = await copyArchive(t);
  const kept = fulls.at(-2)!;
  const expired = [...fulls.slice(0, -2), ...segments.filter(({ index }) => index <= kept.index)];
  let fetched = 0;
  const progress = (step: string): void => {
    if (!step.startsWith('fetching') || (fetched += 1) !== 2) return;
    for (const { name } of expired) rmSync(path.join(target.location, name));
  };
  t.like(await verifyArchive({ ...access, progress }), {
    problems: [],
    spans: [{ from: { index: kept.index } }],
  });
});

test.serial('a failed restore changes no directory; one of an encrypted archive is encrypted', async (t) => {
  const { frozen, flags, good } = await archivedNode();
  const folder = await directory(t);
  const [present, missing] = [path.join(folder, 'present'), path.join(folder, 'missing/n2')];
  mkdirSync(present);
  const refused = await runKv(t, ['restore', '--from', frozen, '--data-dir', present, missing]);
  t.is(refused.code, 1);
  t.regex(refused.stderr, /is encrypted with key \w+; --encryption-key-file must point to/);
  t.deepEqual(readdirSync(present), []);
  t.false(existsSync(path.dirname(missing)));

  const done = await runKv(t, ['restore', ...flags, '--revision', String(good), '--data-dir', present]);
  t.regex(done.stdout, new RegExp(`ready with the 610 keys of revision ${good} `), done.stderr);
  t.deepEqual(readdirSync(present), ['restore.snap']);
  t.deepEqual(filesWith([SECRET], filesBelow(present)), []);
});

test.serial('--prefix shows its changes, needs --yes, and leaves locks and other keys alone', async (t) => {
  const { cluster, client, flags, good } = await archivedNode();
  const args = ['restore', ...flags, '--revision', String(good), '--prefix', 'app/'];
  const env = { KV_ENDPOINTS: cluster.url('n1') };
  const shown = await runKv(t, args, env);
  t.is(shown.code, 1);
  t.regex(shown.stderr, /would create 602, overwrite 1 and delete 1 keys[^]*nothing was changed; add --yes/);
  t.deepEqual(
    shown.stdout.split('\n').filter((line) => !line.startsWith('create\t')),
    ['overwrite\tapp/changed', 'delete\tapp/new', ''],
  );
  t.is(await client.get('app/changed'), 'bad');
  t.deepEqual(shown.stderr.match(/(?<=^kv: {3}).*/gm), ['app/new-lock', 'app/lock', 'app/leased']);

  const done = await runKv(t, [...args, '--yes'], env);
  t.is(done.code, 0, done.stderr);
  const found = new Map<string, Value>();
  for await (const { key, value } of client.list({ prefix: 'app' }))
    found.set(key, typeof value === 'string' ? value : Buffer.from(value));
  const expected: (readonly [string, Value])[] = [
    ...Object.entries({ 'app/changed': 'good', 'app/expiring': 'soon', 'app/lock': 'held' }),
    ...MANY.toSorted().map((key) => [key, key] as const),
    ...Object.entries({ 'app/new-lock': 'held', 'app/same': SECRET }),
    [BINARY_KEY, BINARY_VALUE],
    ['apple', 'outside'],
  ];
  t.deepEqual([...found], expected);
  const ttlMs = (await client.getEntry('app/expiring'))?.ttlMs ?? 0;
  t.true(ttlMs > 3_000_000 && ttlMs < 3_600_000, `${ttlMs} ms are left`);
});

test.serial('--only-key restores one key, and names the option that it needs if it expires', async (t) => {
  const { cluster, client, flags, good } = await archivedNode();
  const args = ['restore', ...flags, '--revision', String(good), '--yes', '--only-key'];
  const restore = (...more: string[]) => runKv(t, [...args, ...more], { KV_ENDPOINTS: cluster.url('n1') });
  await client.set('app/many/1', 'bad', { ttlMs: '30d' });
  await client.set('app/many/10', 'newer');

  const left = await restore('app/many/1', '--json');
  t.regex(left.stderr, /add --overwrite-expiring.*\nkv: {3}app\/many\/1\n$/);
  t.like(JSON.parse(left.stdout), { held: 1, changed: 0 });
  t.is((await restore('app/many/1', '--overwrite-expiring')).code, 0);
  t.deepEqual(await client.getMany(['app/many/1', 'app/many/10']), ['app/many/1', 'newer']);
  t.is((await restore('app/many/')).code, 2);
});

test.serial('--prefix brings a completed job back only with --queues restore', async (t) => {
  const { cluster, client, flags, good } = await archivedNode();
  const args = ['restore', ...flags, '--revision', String(good), '--yes', '--prefix'];
  const restoreAt = (...more: string[]) => runKv(t, [...args, ...more], { KV_ENDPOINTS: cluster.url('n1') });
  const restore = (...more: string[]) => restoreAt('shop/', ...more);
  const shop = client.namespace('shop/');
  const queue = shop.queue('pay');
  const worker = queue.work((job) => job.atomic().increment('paid', 5).delete('name').commit());
  await waitFor('the job is completed', async () => !(await shop.has('name')));
  await worker.close();
  await queue.enqueue('7', { delayMs: '1h' });
  const read = async () => ({ values: await shop.getMany(['name', 'paid']), ...(await queue.stats()) });

  const refused = await restore('--only-missing');
  t.is(refused.code, 1);
  t.regex(refused.stderr, /nothing was changed; .* the queue shop\/queues\/pay\/.* --queues skip/);
  t.regex((await restoreAt('shop/queues/pay/rec')).stderr, /nothing was changed; .* the queue/);
  t.like(await read(), { values: [undefined, '5'], waiting: 0, delayed: 1 });
  t.is((await restore('--only-missing', '--queues', 'skip')).code, 0);
  t.like(await read(), { values: ['Ada', '5'], waiting: 0, delayed: 1 });
  t.is((await restore('--queues', 'restore')).code, 0);
  t.like(await read(), { values: ['Ada', '0'], waiting: 1, delayed: 0 });
});

test.serial('the commands of docs/operations/backups.md print what the page shows', async (t) => {
  const { cluster, frozen, keyFile, good } = await archivedNode();
  const folder = await directory(t);
  const own: Readonly<Record<string, string>> = {
    '/mnt/backups': frozen,
    '"2026-03-01 14:05:30"': new Date().toISOString(),
    '41230': String(good),
    'users/': 'app/',
  };
  const steps = blocksOf(readPage('docs/operations/backups.md'))
    .flatMap(({ language, text }) => (language === 'sh' ? stepsOf(text) : []))
    .filter(({ command }) => command.includes('--from'));
  t.true(steps.length >= 4);
  for (const { command, shown } of steps) {
    const words = command.match(/"[^"]*"|\S+/g)!.slice('npx kv'.split(' ').length);
    const args = words.map((word) => own[word] ?? word.replace(/^data\//, `${folder}/`));
    if (!args.includes('list') && !args.includes('prune')) args.push('--encryption-key-file', keyFile);
    const { code, stdout, stderr } = await runKv(t, args, { KV_ENDPOINTS: cluster.url('n1') });
    t.is(code, 0, `${command}: ${stdout}${stderr}`);
    const output = (stdout + stderr).replaceAll(`${folder}/`, 'data/').replace('app/ to', 'users/ to');
    t.true(matchesSome(shown, output, true), `${command} has printed ${output}`);
  }
});
