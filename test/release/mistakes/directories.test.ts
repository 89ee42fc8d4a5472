/** Rollbacks and deploys that change the data directory of a single node while it runs. */

import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions } from '../../support/cluster.js';
import { MOUNT, needs, onLinux, permission, program } from '../../support/needs.js';
import { runKv } from '../../backup/restore/steps.js';
import { isFullMatrix } from '../../real/matrix.js';

/** Large enough for a blob file. */
const VALUE_BYTES = 8192;
const OVERLAY = permission(
  'mount an overlayfs',
  'mkdir d; mount -t tmpfs tmpfs d; trap "umount d" EXIT; mkdir d/l d/u d/w d/m; mount -t overlay -o lowerdir=d/l,upperdir=d/u,workdir=d/w overlay d/m; umount d/m',
);

/** Its directory is `n1`, in the folder that `run` works in. */
async function createNode(t: ExecutionContext, options: ClusterOptions = {}) {
  const cluster = await Cluster.create({ nodes: 1, ...options });
  t.teardown(() => cluster.close());
  const locate = (name: string): string => path.join(cluster.folder, name);
  const run = (script: string): void => {
    cluster.pause('n1');
    execFileSync('sh', ['-ec', script], { cwd: cluster.folder });
    cluster.resume('n1');
  };
  return {
    cluster,
    locate,
    run,
    output: () => cluster.logs('n1').join('\n'),
    stop: () => cluster.stop('n1'),
    /** Resolves with the value that it serves. */
    async start(directory = 'n1'): Promise<string | undefined> {
      const dataDir = locate(directory);
      cluster.reload('n1', (file) => ({ ...file, raft: { ...(file['raft'] as object), dataDir } }));
      await cluster.restart('n1');
      const { body } = await cluster.http.get(cluster.url('n1'), 'a');
      return (body['value'] as string | undefined)?.trim();
    },
    async write(value: string): Promise<void> {
      t.is((await cluster.http.set(cluster.url('n1'), 'a', value.padEnd(VALUE_BYTES))).status, 200);
    },
    mount(source: string, directory: string): void {
      run(`mkdir ${directory}; mount ${source} ${directory}`);
      t.teardown(async () => {
        await cluster.kill9('n1');
        run(`umount ${directory}`);
      });
    },
  };
}

type SingleNode = Awaited<ReturnType<typeof createNode>>;

function withFileSystem(model: 'fat' | 'no-proc'): ClusterOptions {
  const preload = new URL('file-system-models.js', import.meta.url).href;
  return { env: () => ({ NODE_OPTIONS: `--import=${preload}`, FILE_SYSTEM_MODEL: model }) };
}

/** A node appends events until it ends. */
const UNGUARDED = /^events/;
/** The engine may finish a compaction at any time. */
const UNGUARDED_WITHOUT_PROC = /^events|\.(sst|ldb)$/;

function hashFiles(directory: string, unguarded: RegExp): string[] {
  const hash = (file: string) => createHash('sha256').update(fs.readFileSync(file)).digest('hex');
  return fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => !unguarded.test(name) && fs.statSync(path.join(directory, name)).isFile())
    .map((name) => `${name} ${hash(path.join(directory, name))}`)
    .sort();
}

/** Leaves a copy in `yesterday`, and a running node that needs its snapshot. */
async function runForTwoDays(node: SingleNode): Promise<void> {
  const { cluster } = node;
  await node.start();
  await node.write('yesterday');
  await node.stop();
  node.run('cp -a n1 yesterday');
  await node.start();
  await cluster.http.call(cluster.url('n1'), 'POST', '/snapshot');
  await cluster.waitFor('the log is compacted', () => node.output().includes('compacted the log'));
  await node.write('today');
}

async function checkRollback(
  t: ExecutionContext,
  node: SingleNode,
  script: string,
  unguarded = process.platform === 'linux' ? UNGUARDED : UNGUARDED_WITHOUT_PROC,
): Promise<string> {
  await runForTwoDays(node);
  const files = hashFiles(node.locate('yesterday'), unguarded);
  node.run(script);
  t.is(await node.stop(), 2);
  const saved = /^kv-server: .*all its data is in [a-z ]+ (\S+)\. To/m.exec(node.output())?.[1];
  t.truthy(saved, node.output());
  const isOperators = (line: string): boolean => !line.startsWith('saved-');
  t.deepEqual(hashFiles(node.locate('n1'), unguarded).filter(isOperators), files);
  t.is(await node.start(), 'yesterday');
  t.true(node.output().includes(`an earlier run left its data in ${saved}`));
  await node.stop();
  const name = path.relative(fs.realpathSync(node.cluster.folder), saved!);
  t.is(await node.start(name), 'today');
  return name;
}

const raft = { trailingLog: 0 };
const VARIANTS: Record<string, ClusterOptions> = {
  RocksDB: {},
  ...(isFullMatrix && {
    LevelDB: { settings: { storage: { engine: 'classic-level' } } },
    encryption: { settings: { storage: { encryption: { keyCommand: `echo ${'a'.repeat(64)}` } } } },
  }),
};

for (const [name, options] of Object.entries(VARIANTS)) {
  onLinux.serial(`a rollback keeps the copy and the moved directory, with ${name}`, async (t) => {
    const node = await createNode(t, { raft, ...options });
    t.is(await checkRollback(t, node, 'mv n1 broken; mv yesterday n1'), 'broken');
    t.notRegex(node.output(), /is a copy/);
  });

  test.serial(`a rollback that deletes the directory gets its data beside it, with ${name}`, async (t) => {
    const node = await createNode(t, { raft, ...options });
    t.regex(await checkRollback(t, node, 'rm -r n1; mv yesterday n1'), /^n1\.saved-/);
    t.regex(node.output(), /is a copy/);
  });
}

test.serial('without /proc, a rollback gets a copy of the moved directory', async (t) => {
  const node = await createNode(t, { raft, ...withFileSystem('no-proc') });
  t.regex(
    await checkRollback(t, node, 'mv n1 broken; mv yesterday n1', UNGUARDED_WITHOUT_PROC),
    /^n1\.saved-/,
  );
});

needs(MOUNT).serial('a rollback in the root of a volume keeps the data on that volume', async (t) => {
  const node = await createNode(t, { raft });
  node.mount('-t tmpfs tmpfs', 'n1');
  t.regex(await checkRollback(t, node, 'rm -r n1/*; cp -a yesterday/* n1'), /^n1\/saved-/);
});

onLinux.serial('a directory of kv restore that takes the place of the data is restored', async (t) => {
  const node = await createNode(t);
  await node.start();
  await node.write('good');
  await runKv(t, ['backup', node.locate('backup')], { KV_ENDPOINTS: node.cluster.url('n1') });
  // The second time, the node has no snapshot.
  for (const name of ['bad', 'worse']) {
    await runKv(t, ['restore', node.locate('backup'), '--data-dir', node.locate('restored')]);
    await node.write(name);
    node.run(`mv n1 ${name}; mv restored n1`);
    await node.stop();
    t.is(await node.start(), 'good');
  }
  t.regex(node.output(), /left its data in \S+bad and \S+worse/);
  await node.stop();
  t.is(await node.start('worse'), 'worse');
});

test.serial('a deploy may prune the release whose link leads to the data', async (t) => {
  const node = await createNode(t);
  node.run('mkdir shared r1 r2; ln -s ../shared r1/data; ln -s ../shared r2/data');
  await node.start('r1/data');
  node.cluster.reload('n1', (file) => file);
  await node.cluster.waitFor('the reload', () => node.output().includes('reloaded'));
  t.notRegex(node.output(), /raft\.dataDir/);
  node.run('rm -r r1');
  await node.write('kept');
  t.is(await node.stop(), 0);
  t.is(await node.start('r2/data'), 'kept');
  t.notRegex(node.output(), /is a copy/);
});

test.serial('a deploy may remove the link to the data, and create it again', async (t) => {
  const node = await createNode(t);
  node.run('mkdir shared app; ln -s ../shared app/data');
  await node.start('app/data');
  await node.write('kept');
  node.run('rm -r app; mkdir app');
  await node.stop();
  t.deepEqual(fs.readdirSync(node.locate('app')), []);
  node.run('ln -s ../shared app/data');
  t.is(await node.start('app/data'), 'kept');
});

onLinux.serial('a renamed directory stays the original, and a restart serves no empty store', async (t) => {
  const node = await createNode(t);
  await node.start('data/n1');
  await node.write('kept');
  node.run('mv data renamed');
  t.is(await node.cluster.exitCode('n1'), 2);
  node.cluster.start('n1');
  t.is(await node.cluster.exitCode('n1'), 2);
  t.regex(node.output(), /left its data in \S+renamed\/n1, .* delete \S+data\/n1\.saved-in\.txt/);
  t.is(await node.start('renamed/n1'), 'kept');
  t.notRegex(node.output(), /is a copy/);
  await node.stop();
  node.run('rm data/n1.saved-in.txt');
  t.is(await node.start('data/n1'), undefined);
});

test.serial('a directory that is emptied before a restart stays empty, and takes a restore', async (t) => {
  const node = await createNode(t);
  await node.start();
  await node.write('old');
  await runKv(t, ['backup', node.locate('backup')], { KV_ENDPOINTS: node.cluster.url('n1') });
  node.run('rm -r n1/*');
  t.is(await node.stop(), 0);
  t.is(await node.start(), undefined);
  node.run('rm -r n1/*');
  await node.stop();
  await runKv(t, ['restore', node.locate('backup'), '--data-dir', node.locate('n1')]);
  t.is(await node.start(), 'old');
});

needs(OVERLAY).serial('data in a lower layer of overlayfs is no copy', async (t) => {
  const node = await createNode(t);
  node.mount('-t tmpfs tmpfs', 'disk');
  await node.start('disk/lower/data');
  await node.write('kept');
  await node.stop();
  node.run('mkdir disk/upper disk/work');
  node.mount('-t overlay -o lowerdir=disk/lower,upperdir=disk/upper,workdir=disk/work overlay', 'merged');
  for (let start = 1; start <= 2; start += 1) {
    t.is(await node.start('merged/data'), 'kept');
    await node.write('kept');
    t.is(await node.stop(), 0);
    t.notRegex(node.output(), /is a copy/);
  }
});

test.serial('files that get their inodes with their first bytes raise no alarm', async (t) => {
  const node = await createNode(t, withFileSystem('fat'));
  await node.start();
  await node.write('kept');
  t.is(await node.stop(), 0, node.output());
  t.is(await node.start(), 'kept');
  t.notRegex(node.output(), /is a copy/);
});

needs(program('prlimit')).serial('an idle node outlasts a lack of file descriptors', async (t) => {
  // With a variable, the node gets a process of its own.
  const node = await createNode(t, { env: () => ({ TZ: 'UTC' }) });
  const { cluster } = node;
  await node.start();
  // The connection stays open.
  const countSamples = async (): Promise<number> => {
    const { body } = await cluster.http.call(cluster.url('n1'), 'GET', '/cluster/vitals');
    return (body['nodes'] as { samples: unknown[] }[])[0]!.samples.length;
  };
  await countSamples();
  node.run(`prlimit --pid ${cluster.pid('n1')} --nofile=3:`);
  const before = await countSamples();
  await cluster.waitFor(
    'two samples',
    async () => !cluster.isRunning('n1') || (await countSamples()) > before + 1,
  );
  t.true(cluster.isRunning('n1'), node.output());
  node.run(`prlimit --pid ${cluster.pid('n1')} --nofile=1024:`);
  await node.write('afterwards');
  t.is(await node.stop(), 0);
});
