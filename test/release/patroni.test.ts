/**
 * Patroni runs a PostgreSQL primary and a standby on three nodes, by its `etcd3` setting alone.
 * Needs Debian's packages `patroni` and `postgresql`; root runs them as `postgres`.
 */

import { execFileSync } from 'node:child_process';
import { chownSync, readFileSync, readdirSync, readlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import { Subprocess } from '../../scripts/launcher/subprocess.js';
import { waitFor } from '../support/wait-for.js';
import { startThreeNodes } from '../real/etcd-products.js';
import { run, temporaryFolder } from '../real/programs.js';
import { productUnderTest } from '../real/store.js';

const USER = 'postgres';
const BINARIES = '/usr/lib/postgresql';
/** How long the primary's lease lasts. Less is too little for a busy machine. */
const TTL_SECONDS = 60;
const STEP_MS_MAX = 180_000;
const STOP_MS_MAX = 30_000;
const WRITE_INTERVAL_MS = 500;

const idOf = (flag: string): number =>
  Number(execFileSync('id', process.getuid?.() === 0 ? [flag, USER] : [flag], { encoding: 'utf8' }));

function newestBinaries(): string {
  const [version = ''] = readdirSync(BINARIES).sort((a, b) => Number(b) - Number(a));
  return path.join(BINARIES, version, 'bin');
}

/** One Patroni with its PostgreSQL. */
class Database {
  #patroni: Subprocess | undefined;
  readonly #directory: string;
  readonly #rest: string;
  readonly #postgres: string;

  private constructor(directory: string, [rest = '', postgres = '']: readonly string[]) {
    this.#directory = directory;
    this.#rest = rest;
    this.#postgres = postgres;
  }

  static async create(t: ExecutionContext, name: string, hosts: readonly string[]): Promise<Database> {
    const directory = temporaryFolder(t);
    await run(directory, ['patroni', '--version']);
    chownSync(directory, idOf('-u'), idOf('-g'));
    const database = new Database(directory, await freeAddresses(2));
    writeFileSync(path.join(directory, 'patroni.json'), JSON.stringify(database.#config(name, hosts)));
    t.teardown(() => database.#stop());
    database.start();
    return database;
  }

  #config(name: string, hosts: readonly string[]): object {
    return {
      scope: 'demo',
      name,
      restapi: { listen: this.#rest, connect_address: this.#rest },
      etcd3: { hosts },
      bootstrap: {
        dcs: { ttl: TTL_SECONDS, loop_wait: 5, retry_timeout: 25 },
        initdb: [{ encoding: 'UTF8' }, { auth: 'trust' }, { locale: 'C.UTF-8' }],
        pg_hba: ['local all all trust', 'host all all all trust', 'host replication all all trust'],
      },
      postgresql: {
        listen: this.#postgres,
        connect_address: this.#postgres,
        data_dir: path.join(this.#directory, 'data'),
        bin_dir: newestBinaries(),
        authentication: { superuser: { username: USER }, replication: { username: USER } },
        parameters: { unix_socket_directories: this.#directory },
      },
    };
  }

  start(): void {
    this.#patroni = new Subprocess(['patroni', 'patroni.json'], {
      uid: idOf('-u'),
      gid: idOf('-g'),
      cwd: this.#directory,
      logFile: path.join(this.#directory, 'patroni.log'),
      env: { PATH: process.env['PATH'], HOME: this.#directory },
    });
  }

  /** `primary` or `replica`; otherwise its state, such as `starting`. */
  async role(): Promise<string> {
    const answer = await fetch(`http://${this.#rest}/patroni`, { signal: AbortSignal.timeout(10_000) });
    const { role, state } = (await answer.json()) as { role: string; state: string };
    return state === 'running' ? role.replace('master', 'primary') : state;
  }

  async waitForRole(role: string): Promise<void> {
    await this.#patroni!.waitUntil(
      `the role was ${role}`,
      async () => (await this.role()) === role,
      STEP_MS_MAX,
    );
  }

  sql(text: string): Promise<string> {
    const psql = path.join(newestBinaries(), 'psql');
    return run(this.#directory, [psql, `postgresql://${USER}@${this.#postgres}/${USER}`, '-Atqc', text]);
  }

  /** Ends Patroni and PostgreSQL with `kill -9`. */
  kill(): void {
    this.#patroni?.signal('SIGKILL');
    const data = path.join(this.#directory, 'data');
    try {
      const [pid = ''] = readFileSync(path.join(data, 'postmaster.pid'), 'utf8').split('\n');
      // The file may be left from a process that has ended, and its id belong to another one.
      if (readlinkSync(`/proc/${pid}/cwd`) === data) process.kill(Number(pid), 'SIGKILL');
    } catch {
      // It does not run.
    }
  }

  /** Patroni stops PostgreSQL as well. */
  async #stop(): Promise<void> {
    if (this.#patroni?.isRunning !== true) return;
    const { signal } = await this.#patroni.stop(STOP_MS_MAX);
    if (signal === 'SIGKILL') this.kill();
  }
}

test('Patroni replaces a killed primary, and keeps its primary when the leader of quorumkv is killed', async (t) => {
  const cluster = await startThreeNodes(t, productUnderTest);
  const hosts = cluster.nodes.map(({ http }) => http);
  const one = await Database.create(t, 'one', hosts);
  await one.waitForRole('primary');
  const two = await Database.create(t, 'two', hosts);
  await two.waitForRole('replica');
  await one.sql('create table kept (n int); insert into kept values (1)');
  await waitFor('the standby has the row', async () => (await two.sql('table kept')) === '1', STEP_MS_MAX);

  one.kill();
  await two.waitForRole('primary');
  await waitFor('the new primary takes writes', () => two.sql('insert into kept values (2)'), STEP_MS_MAX);
  one.start();
  await one.waitForRole('replica');

  await cluster.kill(await cluster.leader());
  // Longer than its lease, which the primary must therefore have renewed with the new leader.
  const endMs = performance.now() + 1.2 * TTL_SECONDS * 1000;
  while (performance.now() < endMs) {
    t.is(await two.role(), 'primary');
    await two.sql('insert into kept values (3)');
    await delay(WRITE_INTERVAL_MS);
  }
  t.is(await two.sql('select distinct n from kept order by n'), '1\n2\n3');
});
