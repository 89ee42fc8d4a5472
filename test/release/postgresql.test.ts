/** Runs the SQL and the functions of docs/applications/postgresql.md on a real PostgreSQL. */

import { execFileSync } from 'node:child_process';
import { chownSync, existsSync, readdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import type * as Embedded from '../../server/embedded/index.js';
import { waitFor } from '../support/wait-for.js';
import { blocksOf, readPage } from '../docs/blocks.js';
import { needs } from '../support/needs.js';
import { Daemon, STEP_MS_MAX } from '../real/daemon.js';
import { installPackages, run } from '../real/programs.js';

const ENTRY = 'quorumkv/node';
const { startNode } = (await import(ENTRY)) as typeof Embedded;

const RELEASES = '/usr/lib/postgresql';
/** More than the relay takes at once. */
const ORDERS = 300;

interface Database {
  query(text: string, values?: unknown[]): Promise<{ readonly rows: unknown[] }>;
}

interface Page {
  readonly Pool: new (options: object) => Database & { end(): Promise<void> };
  readonly placeOrder: (db: Database, item: string) => Promise<void>;
  readonly relay: (db: Database, queue: object) => Promise<void>;
  readonly writeInvoice: (db: Database, job: object, id?: string) => Promise<void>;
}

const readCode = (wanted: string): string =>
  blocksOf(readPage('docs/applications/postgresql.md'))
    .flatMap(({ language, text }) => (language === wanted ? text : []))
    .join('\n');

/** Resolves with the folder of its socket. PostgreSQL refuses to run as root. */
async function startPostgres(t: ExecutionContext): Promise<string> {
  const server = new Daemon(t);
  const { folder } = server;
  const isRoot = process.getuid?.() === 0;
  if (isRoot) chownSync(folder, Number(execFileSync('id', ['-u', 'postgres'])), 0);
  const asUser = isRoot ? ['setpriv', '--reuid=postgres', '--regid=postgres', '--clear-groups'] : [];
  const bin = path.join(RELEASES, readdirSync(RELEASES).at(-1)!, 'bin');
  await run(folder, [...asUser, `${bin}/initdb`, '--no-sync', '--no-locale', '-U', 'postgres', 'data']);
  server.start([...asUser, `${bin}/postgres`, '-D', 'data', '-F', '-h', '', '-k', folder]);
  t.teardown(() => server.stop());
  await server.waitFor('PostgreSQL is ready', () => server.readLog().includes('ready to accept'));
  return folder;
}

const test = needs({ name: 'PostgreSQL', isMet: () => existsSync(RELEASES) });

test('each order gets one invoice, though relays and handlers fail between the commits', async (t) => {
  t.timeout(STEP_MS_MAX);
  const file = path.join(await installPackages(t, ['pg@8']), 'page.js');
  writeFileSync(file, `export { Pool } from 'pg';\n${readCode('js')}`);
  const { Pool, placeOrder, relay, writeInvoice } = (await import(file)) as Page;
  const db = new Pool({ host: await startPostgres(t), port: 5432, user: 'postgres', database: 'postgres' });
  t.teardown(() => db.end());
  const node = await startNode({ raft: { nodeID: 'a' } }, { temporary: true });
  t.teardown(() => node.stop());
  const queue = node.kv.queue('invoices', { backoffMs: 1 });
  await db.query(readCode('sql'));
  await db.query("INSERT INTO outbox (value) VALUES (repeat('x', 5000000))");
  await Promise.all(Array.from({ length: ORDERS }, () => placeOrder(db, 'tea')));

  const crash = () => Promise.reject(new Error('crash'));
  const crashingAtDelete: Database = {
    query: (text, values) => (text.startsWith('DELETE') ? crash() : db.query(text, values)),
  };
  await t.throwsAsync(relay(db, { enqueue: crash }), { message: 'crash' });
  await t.throwsAsync(relay(crashingAtDelete, queue), { message: 'crash' });
  await Promise.all([relay(db, queue), relay(db, queue)]);
  t.is((await queue.stats()).waiting, ORDERS);
  t.deepEqual((await db.query('SELECT error IS NOT NULL AS refused FROM outbox')).rows, [{ refused: true }]);

  const repeated = new Set<string>();
  const worker = queue.work(
    async (job) => {
      await Promise.all([writeInvoice(db, job), writeInvoice(db, job)]);
      if (job.attempt === 1) await crash();
      repeated.add(job.id);
    },
    { concurrency: 32, onError: () => undefined },
  );
  await waitFor('every job has run again', () => repeated.size === ORDERS, STEP_MS_MAX);
  await worker.close();
  const { rows } = await db.query(
    'SELECT count(*)::int AS invoices, count(DISTINCT order_id)::int AS orders FROM invoices',
  );
  t.deepEqual(rows, [{ invoices: ORDERS, orders: ORDERS }]);

  const others = ['copies', 'reminders'].map((name) => node.kv.queue(name, { keepResultMs: '1m' }));
  for (const other of others) {
    other.work((job) => writeInvoice(db, job, job.key));
    await other.result((await other.enqueue('1', { id: 'same' })).id);
  }
  t.is((await db.query('SELECT * FROM invoices WHERE order_id = 1')).rows.length, 3);

  // A relay that comes back after the queue has forgotten the id.
  const forgetful = node.kv.queue('forgetful', { keepIdMs: 0 });
  let runs = 0;
  forgetful.work(async (job) => {
    await writeInvoice(db, job);
    runs += 1;
  });
  const waitForRuns = (count: number) =>
    waitFor('the job is completed', async () => runs === count && (await forgetful.stats()).active === 0);
  await placeOrder(db, 'coffee');
  await t.throwsAsync(relay(crashingAtDelete, forgetful), { message: 'crash' });
  await waitForRuns(1);
  await relay(db, forgetful);
  await waitForRuns(2);
  t.is(
    (await db.query("SELECT * FROM invoices JOIN orders ON id = order_id WHERE item = 'coffee'")).rows.length,
    1,
  );
});
