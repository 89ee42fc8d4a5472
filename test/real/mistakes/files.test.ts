/** Files are deleted, truncated and replaced under running nodes. */

import { randomBytes } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import type { Cluster } from '../../support/cluster.js';
import { isFullMatrix } from '../matrix.js';
import { testMistakes, type Mistake, type Scene, type Victims } from './mistake.js';

type Action = 'deleted' | 'truncated' | 'replaced';
/**
 * - `stops`: the node saves its data, names the file, and needs only another start.
 * - `leaves`: it leaves the path alone, and names the directory to put back there.
 * - `warns`: it names the file, and goes on.
 * - `serves`: nothing that it needs is lost.
 * - `either`: it stops, unless the loss can't be seen at its next check. No write may be lost.
 */
type Outcome = 'stops' | 'leaves' | 'warns' | 'serves' | 'either';
type Variant = keyof typeof VARIANTS;
/** The pattern is for paths within the data directory. */
type FileKind = readonly [
  name: string,
  pattern: RegExp,
  outcomes: Partial<Record<Action, Outcome>>,
  variant?: Variant,
];

const VARIANTS = {
  blobs: { valueBytes: 8192 },
  LevelDB: { options: { settings: { storage: { engine: 'classic-level' } } } },
  encryption: { configure: encrypt },
  'an archive': { configure: addArchive },
} satisfies Record<string, Partial<Mistake>>;

/** On a busy machine, nodes that have just started miss the default timeout again and again. */
const RAFT = { trailingLog: 0, electionTimeout: ['800ms', '1600ms'], heartbeatInterval: '200ms' };

const OPEN = { deleted: 'stops', truncated: 'stops', replaced: 'stops' } as const;
/** The copy of a file that never changes is as good as its original. */
const IMMUTABLE = { ...OPEN, replaced: 'serves' } as const;

/** The node sees this one at its start, but a later one only at its next check. */
const FIRST_WRITE_AHEAD_LOG = /^state\/.*\.log$/;

const KINDS: readonly FileKind[] = [
  ['*.log', /\.log$/, OPEN],
  ['*.log', /\.log$/, { deleted: 'stops', truncated: 'stops' }, 'LevelDB'],
  ['*.log', /\.log$/, { deleted: 'stops' }, 'encryption'],
  ['*.log', /\.log$/, { truncated: 'stops' }, 'an archive'],
  ['the Raft log', /^log\/./, OPEN],
  ['the first write-ahead log', FIRST_WRITE_AHEAD_LOG, { replaced: 'stops' }],
  [
    'a new write-ahead log',
    /^state\/.*\.log$/,
    { deleted: 'stops', truncated: 'either', replaced: 'either' },
  ],
  ['the manifest', /^state\/.*MANIFEST/, OPEN],
  ['CURRENT', /^state\/.*CURRENT$/, IMMUTABLE],
  ['every table', /^state\/.*\.sst$/, IMMUTABLE],
  ['every table', /^state\/.*\.ldb$/, { deleted: 'stops' }, 'LevelDB'],
  ['every blob file', /\.values$/, IMMUTABLE, 'blobs'],
  ['the state', /^state$/, { deleted: 'stops', replaced: 'stops' }],
  ['the watermark', /^watermark/, { ...OPEN, truncated: 'either' }],
  ['the identity', /^identity/, IMMUTABLE],
  ['the data key', /^datakey/, IMMUTABLE, 'encryption'],
  ['every snapshot', /\.snap$/, { deleted: 'warns', truncated: 'warns', replaced: 'serves' }],
  ['the folder of snapshots', /^snapshots$/, { deleted: 'warns' }, 'encryption'],
  [
    'every other file',
    /^(lock\/|events\/|logtime|birthmark|origin)|(LOG|LOCK|IDENTITY|OPTIONS-\d+|\.sums)$/,
    { deleted: 'serves', truncated: 'serves' },
  ],
  ['the directory', /^$/, { deleted: 'stops', replaced: 'leaves' }],
  ['the directory', /^$/, { deleted: 'stops', replaced: 'leaves' }, 'encryption'],
  ['the directory', /^$/, { deleted: 'stops' }, 'LevelDB'],
  ['the directory', /^$/, { replaced: 'leaves' }, 'blobs'],
];

/** Each row runs on a single node and on all nodes. These also run on one member of three. */
const ON_ONE_MEMBER = /^(\*\.log|the directory|every table) is \w+$/;

const SAMPLES = new Set([
  '*.log is deleted, on all nodes',
  'the directory is replaced by an old copy, on a single node',
  'every table is deleted, on a single node',
  'every snapshot is deleted, on a single node',
]);

function encrypt(cluster: Cluster): void {
  const keyFile = path.join(cluster.folder, 'key');
  fs.writeFileSync(keyFile, randomBytes(32).toString('hex'));
  for (const id of cluster.ids)
    cluster.reload(id, (file) => ({ ...file, storage: { encryption: { keyFile } } }));
}

function addArchive(cluster: Cluster): void {
  const to = path.join(cluster.folder, 'archive');
  for (const id of cluster.ids) cluster.reload(id, (file) => ({ ...file, backups: { to } }));
}

function findFiles(dataDir: string, pattern: RegExp): string[] {
  const names = ['', ...fs.readdirSync(dataDir, { recursive: true, encoding: 'utf8' })];
  return names.filter((name) => pattern.test(name)).map((name) => path.join(dataDir, name));
}

/** Gives each node a snapshot, table files, and a compacted log. */
async function compactLogs({ cluster, writer }: Scene): Promise<void> {
  for (const id of cluster.ids) {
    const before = await cluster.statusNumber(id, 'firstLogIndex');
    await cluster.waitFor(
      `${id} takes a snapshot`,
      async () => (await cluster.http.call(cluster.url(id), 'POST', '/snapshot')).status === 200,
    );
    // By then, the engine has finished its table file.
    await cluster.waitFor(
      `${id} compacts its log`,
      async () => (await cluster.statusNumber(id, 'firstLogIndex')) > before,
    );
  }
  await writer.waitForWrites(5);
}

/** A copy takes the place of its original after further writes, which it therefore lacks. */
async function damageFiles(scene: Scene, pattern: RegExp, action: Action): Promise<void> {
  const { t, cluster, writer, victims } = scene;
  if (pattern !== FIRST_WRITE_AHEAD_LOG) await compactLogs(scene);
  // RocksDB soon rewrites its first table from the open file, which would make up for its loss.
  if (pattern.source.includes('sst')) await compactLogs(scene);
  const locateCopy = (at: number): string => path.join(cluster.folder, `copy${at}`);
  // The engine deletes its previous write-ahead log some time after a flush, so list in the pause.
  const files = whilePaused(scene, () => {
    const found = victims.flatMap((id) => findFiles(cluster.dataDir(id), pattern));
    for (const [at, file] of found.entries()) {
      if (action === 'truncated') fs.truncateSync(file);
      else if (action === 'deleted') fs.rmSync(file, { recursive: true });
      else fs.cpSync(file, locateCopy(at), { recursive: true });
    }
    return found;
  });
  t.true(files.length >= victims.length, `there are files like ${pattern}`);
  if (action !== 'replaced') return;
  await writer.waitForWrites(20);
  whilePaused(scene, () => {
    for (const [at, file] of files.entries()) {
      // The engine has deleted it meanwhile, so there is nothing to replace.
      if (!fs.existsSync(file)) continue;
      fs.rmSync(file, { recursive: true });
      fs.renameSync(locateCopy(at), file);
    }
  });
}

/** Copying or deleting a directory fails if its files come and go meanwhile. */
function whilePaused<T>({ cluster, victims }: Scene, work: () => T): T {
  for (const id of victims) cluster.pause(id);
  const result = work();
  for (const id of victims) cluster.resume(id);
  return result;
}

/** Starts each node as soon as it has ended, as systemd does. */
async function startAgain({ t, cluster, victims }: Scene): Promise<void> {
  const restarts = victims.map(async (id) => {
    t.is(await cluster.exitCode(id), 3);
    t.regex(cluster.logs(id).join('\n'), /^kv-server: .*start the node again/m);
    for (const line of cluster.logs(id)) if (/^kv-server: .*could not save/.test(line)) t.log(line);
    cluster.start(id);
  });
  await Promise.all(restarts);
}

/** Puts back the directory that each node names. If all members are copies, it accepts them. */
async function putBack({ t, cluster, victims }: Scene): Promise<void> {
  const findInOutput = (id: string, pattern: RegExp) => pattern.exec(cluster.logs(id).join('\n'));
  let copies = 0;
  for (const id of victims) {
    t.is(await cluster.exitCode(id), 2);
    const found = findInOutput(id, /^kv-server: .*all its data is in ([a-z ]+) (\S+)\. To/m);
    t.truthy(found, cluster.logs(id).at(-1));
    if (found![1] === 'the copy') copies += 1;
    fs.rmSync(cluster.dataDir(id), { recursive: true, force: true });
    fs.renameSync(found![2]!, cluster.dataDir(id));
  }
  for (const id of victims) cluster.start(id);
  if (copies <= 1) return;
  for (const id of victims) {
    const [, acceptCopy] = await cluster.waitFor(`${id} waits`, () =>
      findInOutput(id, /acceptCopy: (n\d@\w+)/),
    );
    await cluster.stop(id);
    cluster.reload(id, (file) => ({ ...file, cluster: { ...(file['cluster'] as object), acceptCopy } }));
  }
  cluster.startAll();
}

async function stopAndStart({ t, cluster, victims, writer }: Scene): Promise<void> {
  const hasEnded = (): boolean => victims.some((id) => !cluster.isRunning(id));
  const before = writer.acknowledgedCount;
  await cluster.waitFor('a node ends or writes', () => hasEnded() || writer.acknowledgedCount > before + 20);
  for (const code of await Promise.all(victims.map((id) => cluster.stop(id))))
    t.true(code === 0 || code === 3);
  for (const id of victims) cluster.start(id);
}

const EXPECTATIONS: Record<Outcome, (action: Action) => Partial<Mistake>> = {
  stops: (action) => ({
    cause: new RegExp(`^kv-server: .*/n\\d/\\S+ was ${action}.* while the node was running`, 'm'),
    remedy: startAgain,
  }),
  leaves: (action) => ({ ...EXPECTATIONS.stops(action), remedy: putBack }),
  warns: () => ({ cause: /the snapshot \S+ in \S+ was deleted or truncated[^]*created a snapshot/ }),
  serves: () => ({}),
  either: () => ({ remedy: stopAndStart }),
};

function listMistakes([name, pattern, outcomes, variant]: FileKind): Mistake[] {
  return (Object.entries(outcomes) as [Action, Outcome][]).flatMap(([action, outcome]) => {
    const title = `${name} is ${action}${variant ? `, with ${variant}` : ''}`;
    const settings: Partial<Mistake> = variant ? VARIANTS[variant] : {};
    const members: Victims[] = ON_ONE_MEMBER.test(title) ? ['the leader', 'a follower'] : [];
    return (['a single node', 'all nodes', ...members] as const).map((on) => ({
      ...settings,
      ...EXPECTATIONS[outcome](action),
      title,
      on,
      isSample: SAMPLES.has(`${title}, on ${on}`),
      options: { raft: RAFT, ...settings.options },
      make: (scene) => damageFiles(scene, pattern, action),
    }));
  });
}

type Move = 'moved' | 'swapped' | 'replaced';

/** By the time of the move, the node needs a snapshot, two log files and unopened blobs. */
async function moveDirectories(scene: Scene, move: Move): Promise<void> {
  const { cluster, writer, victims } = scene;
  const directories = victims.map((id) => cluster.dataDir(id));
  whilePaused(scene, () => {
    for (const directory of directories) fs.cpSync(directory, `${directory}.copy`, { recursive: true });
  });
  await compactLogs(scene);
  while (!directories.every((directory) => fs.existsSync(path.join(directory, 'log', '00000002.log'))))
    await cluster.http.set(cluster.url('n1'), 'filler', 'x'.repeat(500_000));
  await writer.waitForWrites(5);
  whilePaused(scene, () => {
    for (const directory of directories) {
      if (move === 'replaced') fs.rmSync(directory, { recursive: true });
      else fs.renameSync(directory, `${directory}.old`);
      if (move !== 'moved') fs.renameSync(`${directory}.copy`, directory);
    }
  });
}

function listMoves(title: string, move: Move, settings: Partial<Mistake> = {}): Mistake[] {
  return (['a single node', 'all nodes'] as const).map((on) => ({
    ...VARIANTS.blobs,
    ...settings,
    title,
    on,
    isSample: SAMPLES.has(`${title}, on ${on}`),
    options: { raft: RAFT },
    make: (scene) => moveDirectories(scene, move),
    cause: /^kv-server: .* while the node was running/m,
    remedy: putBack,
  }));
}

const MOVES = [
  ...listMoves('the directory is moved', 'moved'),
  ...listMoves('the directory is swapped for a copy', 'swapped'),
  ...listMoves('the directory is replaced by an old copy', 'replaced'),
  ...listMoves('the directory is swapped for a copy, with encryption', 'swapped', VARIANTS.encryption),
];

testMistakes([...KINDS.flatMap(listMistakes), ...MOVES], isFullMatrix);
