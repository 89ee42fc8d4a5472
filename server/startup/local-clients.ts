/**
 * All clients of a node without ports are in its own process, until a remote client writes through
 * `node.handler`. A file records that there has been no such write. If the next start finds the
 * file and the recorded process has ended, it releases that run's locks and claims. If in doubt, it
 * leaves them to expire.
 */

import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import type { Config } from '../../configs/config.js';
import { messageOf } from '../../configs/problem.js';
import type { Command } from '../../state-machine/command.js';
import { StorageError } from '../../persistence/errors.js';
import { errorCode, ifExists, jsonOf, replaceFileSync } from '../../persistence/files.js';
import type { Store } from '../../store/store.js';
import type { ReadyNode } from './options.js';

/** Without `.json`: every start writes it, and nodemon would then start the program again. */
const FILE = 'local-clients';
const PAGE_LIMIT = 100;

/**
 * How often the same job is released at a start. The job may be what crashes the process, so beyond
 * this count its claims expire and use up attempts. Supervisors give up after a few quick crashes,
 * but `node --watch`, which sets this variable, does not.
 */
const RELEASES_MAX = process.env['WATCH_REPORT_DEPENDENCIES'] === undefined ? 3 : 20;

const runSchema = z.object({
  pid: z.int().positive(),
  /** Every start has a new term, which reveals a later run that didn't update this file. */
  term: z.int(),
  /** Locks and claims up to this revision are those of earlier runs. */
  since: z.int(),
  /** The clients of locks from earlier runs, which may still be handed a lock in this run. */
  inherited: z.array(z.string()),
});

const fileSchema = z.object({
  /** Absent if the last run may have had other clients. */
  run: runSchema.optional(),
  releases: z.array(z.object({ key: z.string(), id: z.string(), count: z.int() })),
});

type Content = z.infer<typeof fileSchema>;
type IsFormer = (revision: number) => boolean;

export class LocalClients {
  readonly #file: string;
  readonly #hasPorts: boolean;
  #hasRemoteWriter = false;
  #written: Content | undefined;

  constructor({ raft, httpAddr, rpcAddr, etcd }: Config) {
    this.#file = path.join(raft.dataDir, FILE);
    this.#hasPorts = [httpAddr, rpcAddr, raft.bindAddr, etcd.addr].some((address) => address !== '');
  }

  /** Releases what the previous run has left, and records this one. */
  async releaseFormer({ node, service, previousEnd }: ReadyNode): Promise<void> {
    if (this.#hasPorts) return;
    const { store } = node;
    const stored = fileSchema.safeParse(jsonOf((await ifExists(readFile(this.#file, 'utf8'))) ?? '')).data;
    const former =
      stored?.run?.term === previousEnd.term && hasEnded(stored.run.pid) ? stored.run : undefined;
    const isFormer: IsFormer = (revision) =>
      revision > (former?.since ?? Infinity) && revision <= previousEnd.index;
    const { commands, releases } = await planReleases(store, isFormer, stored?.releases ?? []);
    const inherited: string[] = [];
    for (const { key, id, revision } of await store.leases.lockClients())
      if (isFormer(revision) && former?.inherited.includes(id) === false)
        commands.push({ op: 'unlock', key, id });
      else inherited.push(id);
    const run = { pid: process.pid, term: node.state.term, since: node.appliedIndex, inherited };
    this.#write(this.#hasRemoteWriter ? { releases } : { run, releases });
    // In order, so that no lock is handed to a waiter that is gone.
    for (const command of commands) await service.maintain(command);
  }

  /** Must be called before such a client is served. */
  admitRemoteWriter(): void {
    this.#hasRemoteWriter = true;
    if (this.#written?.run !== undefined) this.#write({ releases: this.#written.releases });
  }

  #write(content: Content): void {
    // First, since a write that fails may still have replaced the file.
    this.#written = content;
    try {
      replaceFileSync(this.#file, JSON.stringify(content));
    } catch (error) {
      throw new StorageError('write', `${this.#file} can't be written: ${messageOf(error)}`, error);
    }
  }
}

/** After `stop()`, the holder of a lock may still be at work. */
function hasEnded(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return false;
  } catch (error) {
    return errorCode(error) === 'ESRCH';
  }
}

async function planReleases(store: Store, isFormer: IsFormer, earlier: Content['releases']) {
  const releases = new Map<string, Content['releases'][number]>();
  for (const release of earlier) {
    const state = (await store.queues.job(release))?.state;
    if (state === 'active' || state === 'waiting') releases.set(`${release.key}\0${release.id}`, release);
  }
  const commands: Command[] = [];
  for await (const { key, jobs: active } of listActiveJobs(store)) {
    const jobs = active.flatMap(({ id, claim = 0, attempt, maxAttempts }) => {
      // With `maxAttempts: 1`, a job must never run twice.
      if (attempt >= maxAttempts) return [];
      const count = (releases.get(`${key}\0${id}`)?.count ?? 0) + 1;
      if (!isFormer(claim) || count > RELEASES_MAX) return [];
      releases.set(`${key}\0${id}`, { key, id, count });
      return { action: 'release', id, claim } as const;
    });
    if (jobs.length > 0) commands.push({ op: 'settle', key, jobs });
  }
  return { commands, releases: [...releases.values()] };
}

async function* listActiveJobs({ queues }: Store) {
  for (let last: string | undefined, hasMore = true; hasMore;) {
    const page = await queues.page({ prefix: '', limit: PAGE_LIMIT, after: last });
    for (const { key } of page.queues.filter(({ active }) => active > 0)) {
      let after: string | undefined;
      do {
        const { jobs, next } = await queues.jobPage({ key, state: 'active', limit: PAGE_LIMIT, after });
        yield { key, jobs };
        after = next;
      } while (after !== undefined);
    }
    last = page.queues.at(-1)?.key;
    hasMore = page.more;
  }
}
