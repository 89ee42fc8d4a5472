/** The file of `kv exec --cache`, which lets a command start during an outage. */

import { randomUUID } from 'node:crypto';
import { statSync } from 'node:fs';
import { readFile, readlink, rm } from 'node:fs/promises';
import { ForbiddenError, KVError, UnauthorizedError } from 'quorumkv-client';
import { isForeignOutage } from '../../../client/transport/foreign-response.js';
import { messageOf } from '../../../configs/problem.js';
import { replaceFile } from '../../../persistence/files.js';
import { tryParseJson } from '../http.js';
import { warn } from '../output.js';

type Variables = Readonly<Record<string, string>>;

export interface VariablesRead {
  readonly variables: Variables;
  readonly revision: string;
  /** Whether they are from a node that may lag. */
  readonly isStale: boolean;
}

interface Cache {
  /** The endpoints and prefixes that the variables are from. */
  readonly kvExec: string;
  readonly time: string;
  /** Absent in a file that 0.12.0 has stored. */
  readonly revision?: string;
  readonly variables: Variables;
}

const FILE_START = '{"kvExec":';

/** Saves what `read` returns. In an outage, it returns what was saved for the same `source`. */
export async function readWithCache(
  file: string,
  source: string,
  read: () => Promise<VariablesRead>,
): Promise<Variables> {
  let saved: Partial<Cache> | undefined;
  try {
    saved = await load(file, source);
  } catch (error) {
    if (!(error instanceof Error && 'syscall' in error)) throw error;
    // The file may be another user's, or no cache at all, so it is not replaced.
    warn(
      `ignoring the cache, because it can't be read (${error.message}), and not replacing it; ` +
        'make this user its owner, or pass another file to --cache',
    );
    return (await read()).variables;
  }
  try {
    const { variables, revision, isStale } = await read();
    // Only a stale read is ignored if older. After a restore, a current read may be older too.
    if (isStale && Number(revision) < Number(saved?.revision ?? 0))
      warn(
        `starting with a stale read of revision ${revision}, but the cache keeps the newer ` +
          `revision ${saved?.revision}; if the cluster was restored, delete ${file}`,
      );
    else await save(file, { kvExec: source, time: new Date().toISOString(), revision, variables });
    return variables;
  } catch (error) {
    const isRefusal = error instanceof UnauthorizedError || error instanceof ForbiddenError;
    if (isRefusal && saved?.variables !== undefined) await deleteAfterRefusal(file);
    if (!isOutage(error)) throw error;
    if (saved?.variables === undefined) {
      warn(`${file} has no cache for these endpoints and prefixes`);
      throw error;
    }
    warn(`starting with the cache from ${saved.time}, which may be outdated: ${messageOf(error)}`);
    return saved.variables;
  }
}

function isOutage(error: unknown): boolean {
  if (!(error instanceof KVError)) return false;
  return (error.retryable && error.code !== 'rate-limited') || isForeignOutage(error);
}

/** Undefined if the cache is missing, damaged, or from another source. */
async function load(file: string, source: string): Promise<Partial<Cache> | undefined> {
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats === undefined) return undefined;
  const text = stats.isFile() ? await readFile(file, 'utf8') : undefined;
  // `--cache .env` must not replace that file.
  if (text === undefined || (text !== '' && !text.startsWith(FILE_START)))
    throw new Error(`${file} exists and is not a kv exec cache; pass another file to --cache`);
  const cache = tryParseJson(text) as Partial<Cache> | undefined;
  return cache?.kvExec === source ? cache : undefined;
}

/** A full or read-only disk does not keep the command from starting. */
async function save(file: string, cache: Cache): Promise<void> {
  const target = await findLinkTarget(file);
  try {
    await replaceFile(file, JSON.stringify(cache), { mode: 0o600, aside: `${file}.${randomUUID()}` });
    if (target !== undefined)
      warn(
        `${file} was a symlink to ${target} and is now a regular file; to keep the cache there, ` +
          'pass that path to --cache',
      );
  } catch (error) {
    warn(`the cache was not saved: ${messageOf(error)}`);
  }
}

/** A client that has lost its rights must not start in a later outage either. */
async function deleteAfterRefusal(file: string): Promise<void> {
  const target = await findLinkTarget(file);
  try {
    await rm(file, { force: true });
    warn(
      `deleted the cache ${file}, because the cluster denied access to this client; the next ` +
        'start requires a reachable cluster',
    );
    if (target !== undefined)
      warn(`the cache was a symlink, and ${target} still contains the variables; delete that file too`);
  } catch (error) {
    warn(`the cache was not deleted: ${messageOf(error)}`);
  }
}

/** Undefined unless the file is a symbolic link. */
function findLinkTarget(file: string): Promise<string | undefined> {
  return readlink(file).catch(() => undefined);
}
