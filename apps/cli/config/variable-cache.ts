/** The file of `kv exec --cache`, which lets a command start during an outage. */

import { randomUUID } from 'node:crypto';
import { statSync } from 'node:fs';
import { readFile, rename, rm, writeFile } from 'node:fs/promises';
import { ForbiddenError, KVError, UnauthorizedError } from 'quorumkv-client';
import { messageOf } from '../../../configs/problem.js';
import { tryParseJson } from '../http.js';
import { warn } from '../output.js';

export type Variables = Readonly<Record<string, string>>;

interface Cache {
  /** The endpoints and prefixes that the variables are from. */
  readonly kvExec: string;
  readonly time: string;
  readonly variables: Variables;
}

const FILE_START = '{"kvExec":';

/** Saves what `read` returns. In an outage, it returns what was saved for the same `source`. */
export async function readWithCache(
  file: string,
  source: string,
  read: () => Promise<Variables>,
): Promise<Variables> {
  const saved = await load(file);
  try {
    const variables = await read();
    await save(file, { kvExec: source, time: new Date().toISOString(), variables });
    return variables;
  } catch (error) {
    const variables = saved?.kvExec === source ? saved.variables : undefined;
    const isRefusal = error instanceof UnauthorizedError || error instanceof ForbiddenError;
    if (isRefusal && variables !== undefined)
      await rm(file, { force: true }).catch((cause: unknown) =>
        warn(`the cache was not deleted: ${messageOf(cause)}`),
      );
    if (!isOutage(error)) throw error;
    if (variables === undefined) {
      warn(`${file} has no cache for these endpoints and prefixes`);
      throw error;
    }
    warn(`starting with the cache of ${saved?.time}, which may be outdated: ${messageOf(error)}`);
    return variables;
  }
}

function isOutage(error: unknown): boolean {
  return error instanceof KVError && error.retryable && error.code !== 'rate-limited';
}

/** Undefined if the cache is missing or damaged. */
async function load(file: string): Promise<Partial<Cache> | undefined> {
  const stats = statSync(file, { throwIfNoEntry: false });
  if (stats === undefined) return undefined;
  const text = stats.isFile() ? await readFile(file, 'utf8') : undefined;
  // `--cache .env` must not replace that file.
  if (text === undefined || (text !== '' && !text.startsWith(FILE_START)))
    throw new Error(`${file} exists, and is not a cache of kv exec; give --cache another file`);
  return tryParseJson(text) as Partial<Cache> | undefined;
}

/** A full or read-only disk does not keep the command from starting. */
async function save(file: string, cache: Cache): Promise<void> {
  const partial = `${file}.${randomUUID()}`;
  try {
    await writeFile(partial, JSON.stringify(cache), { mode: 0o600, flush: true });
    await rename(partial, file);
  } catch (error) {
    warn(`the cache was not saved: ${messageOf(error)}`);
    await rm(partial).catch(() => undefined);
  }
}
