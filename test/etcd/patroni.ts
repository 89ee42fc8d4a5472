/**
 * `npm run test:patroni [-- etcd]`: Patroni runs a PostgreSQL primary and a standby on three nodes,
 * with its `etcd3` setting alone. First the primary is killed, then the leader of quorumkv. Needs
 * Debian's packages `patroni` and `postgresql`; root runs them as `postgres`.
 */

import { execFileSync, spawn, type ChildProcess } from 'node:child_process';
import {
  chownSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  readdirSync,
  readlinkSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { startProduct } from '../../bench/systems/cluster.js';
import { etcd, quorumkvAsEtcd } from '../../bench/systems/etcd.js';
import { freeAddresses } from '../../bench/systems/loopback.js';
import { stopChild } from '../../scripts/processes.js';

const USER = 'postgres';
const BINARIES = '/usr/lib/postgresql';
/** In seconds: how long the primary's lease lasts. Less is too little for a busy machine. */
const TTL = 60;
const STEP_MS_MAX = 180_000;
const STOP_MS_MAX = 30_000;
const POLL_MS = 500;

interface Database {
  readonly name: string;
  readonly rest: string;
  readonly postgres: string;
  readonly directory: string;
  process: ChildProcess;
}

const isRoot = process.getuid?.() === 0;
const idOf = (flag: string): number =>
  Number(execFileSync('id', isRoot ? [flag, USER] : [flag], { encoding: 'utf8' }));
const [uid, gid] = [idOf('-u'), idOf('-g')];
const [version = ''] = readdirSync(BINARIES).sort((a, b) => Number(b) - Number(a));
const bin = path.join(BINARIES, version, 'bin');
const root = mkdtempSync(path.join(tmpdir(), 'quorumkv-patroni-'));
chownSync(root, uid, gid);
process.once('exit', () => rmSync(root, { recursive: true, force: true }));
const startMs = performance.now();

function say(what: string): void {
  console.log(`${((performance.now() - startMs) / 1000).toFixed(1).padStart(6)} s  ${what}`);
}

function configOf(
  { name, rest, postgres, directory }: Omit<Database, 'process'>,
  hosts: readonly string[],
): object {
  return {
    ...{ scope: 'demo', name, restapi: { listen: rest, connect_address: rest } },
    etcd3: { hosts },
    bootstrap: {
      dcs: { ttl: TTL, loop_wait: 5, retry_timeout: 25 },
      initdb: [{ encoding: 'UTF8' }, { auth: 'trust' }, { locale: 'C.UTF-8' }],
      pg_hba: ['local all all trust', 'host all all all trust', 'host replication all all trust'],
    },
    postgresql: {
      ...{
        listen: postgres,
        connect_address: postgres,
        data_dir: path.join(directory, 'data'),
        bin_dir: bin,
      },
      authentication: { superuser: { username: USER }, replication: { username: USER } },
      parameters: { unix_socket_directories: directory },
    },
  };
}

function start(database: Omit<Database, 'process'>): ChildProcess {
  const { directory, name } = database;
  const log = openSync(path.join(directory, 'patroni.log'), 'a');
  return spawn('patroni', [path.join(directory, 'patroni.json')], {
    ...{
      uid,
      gid,
      cwd: directory,
      stdio: ['ignore', log, log],
      env: { PATH: process.env['PATH'], HOME: directory },
    },
  }).on('error', (error) => say(`${name}: ${error.message}`));
}

/** Such as `primary` or `replica`; undefined while it does not run. */
async function roleOf({ rest }: Database): Promise<string | undefined> {
  try {
    const answer = await fetch(`http://${rest}/patroni`, { signal: AbortSignal.timeout(2000) });
    const { role, state } = (await answer.json()) as { role?: string; state?: string };
    return state === 'running' ? role : undefined;
  } catch {
    return undefined;
  }
}

async function until(what: string, condition: () => Promise<boolean>): Promise<void> {
  const sinceMs = performance.now();
  while (!(await condition())) {
    if (performance.now() - sinceMs > STEP_MS_MAX)
      throw new Error(`not within ${STEP_MS_MAX / 1000} s: ${what}`);
    await delay(POLL_MS);
  }
  say(`${what} (after ${((performance.now() - sinceMs) / 1000).toFixed(1)} s)`);
}

function sql({ postgres }: Database, text: string): string {
  const [host = '', port = ''] = postgres.split(':');
  const args = ['-h', host, '-p', port, '-U', USER, '-d', USER, '-Atqc', text];
  return execFileSync(path.join(bin, 'psql'), args, {
    encoding: 'utf8',
    stdio: ['ignore', 'pipe', 'pipe'],
  }).trim();
}

/** Repeats it until the database accepts writes. */
async function write(database: Database, text: string): Promise<void> {
  await until(`${database.name} takes writes`, () => {
    try {
      sql(database, text);
      return Promise.resolve(true);
    } catch {
      return Promise.resolve(false);
    }
  });
}

/** Ends Patroni and PostgreSQL with `kill -9`. */
function kill({ process: patroni, directory }: Database): void {
  patroni.kill('SIGKILL');
  const data = path.join(directory, 'data');
  try {
    const [pid = ''] = readFileSync(path.join(data, 'postmaster.pid'), 'utf8').split('\n');
    // The file may be left from a process that has ended, and its id belong to another one.
    if (readlinkSync(`/proc/${pid}/cwd`) === data) process.kill(Number(pid), 'SIGKILL');
  } catch {
    // It does not run.
  }
}

/** Patroni stops PostgreSQL as well. */
async function stop(database: Database): Promise<void> {
  await stopChild(database.process, STOP_MS_MAX, () => kill(database));
}

/** The last lines of its log, to explain a failure. */
function logOf({ name, directory }: Database): string {
  const lines = readFileSync(path.join(directory, 'patroni.log'), 'utf8').trim().split('\n');
  return lines
    .slice(-5)
    .map((line) => `  ${name}: ${line}`)
    .join('\n');
}

const isPrimary = (role: string | undefined): boolean => role === 'master' || role === 'primary';

async function main(): Promise<void> {
  const product = process.argv[2] === 'etcd' ? etcd : quorumkvAsEtcd;
  const cluster = await startProduct(product, 3, root);
  say(`three nodes of ${product.name} are ready`);
  const databases: Database[] = [];
  process.once('exit', () => databases.forEach(kill));
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => process.exit(1));
  try {
    const free = await freeAddresses(4);
    for (const [at, name] of ['one', 'two'].entries()) {
      const [rest = '', postgres = ''] = free.slice(2 * at);
      const directory = path.join(root, name);
      mkdirSync(directory, { mode: 0o700 });
      const database = { name, rest, postgres, directory };
      const hosts = cluster.nodes.map(({ http }) => http);
      writeFileSync(path.join(directory, 'patroni.json'), JSON.stringify(configOf(database, hosts)), {
        mode: 0o644,
      });
      chownSync(directory, uid, gid);
      databases.push({ ...database, process: start(database) });
      if (at === 0) await until('one is the primary', async () => isPrimary(await roleOf(databases[0]!)));
    }
    const [one, two] = databases as [Database, Database];
    await until('two is its standby', async () => (await roleOf(two)) === 'replica');
    await write(one, 'create table if not exists kept (n int); insert into kept values (1)');
    await until('the standby has what was written', () =>
      Promise.resolve(sql(two, "select count(*) from pg_class where relname = 'kept'") === '1'),
    );

    say('the primary is killed');
    kill(one);
    await until('two is the primary', async () => isPrimary(await roleOf(two)));
    await write(two, 'insert into kept values (2)');
    one.process = start(one);
    await until('one is its standby', async () => (await roleOf(one)) === 'replica');

    const leader = await cluster.leader();
    say(`the leader of ${product.name} is killed`);
    await cluster.kill(leader);
    const endMs = performance.now() + 1.2 * TTL * 1000;
    while (performance.now() < endMs) {
      if (!isPrimary(await roleOf(two))) throw new Error('two is no longer the primary');
      sql(two, 'insert into kept values (3)');
      await delay(POLL_MS);
    }
    say(`two stayed the primary for ${1.2 * TTL} s, and took every write`);
    const kept = sql(two, 'select string_agg(distinct n::text, $$,$$) from kept');
    if (kept !== '1,2,3') throw new Error(`the table has ${kept}, instead of 1,2,3`);
  } catch (error) {
    console.error(databases.map(logOf).join('\n'));
    throw error;
  } finally {
    // The primary last, so that none of them takes over meanwhile.
    for (const database of databases) await stop(database);
    await cluster.stop();
  }
}

await main();
