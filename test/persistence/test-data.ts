/**
 * Creates a data directory with entries and rows, and determines what can still be read after its
 * files were damaged.
 */

import { cp, readFile, readdir, rm, stat, truncate, writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { DirectoryClaim } from '../../persistence/directory/claim.js';
import { claimDirectory } from '../../persistence/directory/claim.js';
import type { EngineName } from '../../persistence/engine/engine.js';
import type { StorageError } from '../../persistence/errors.js';
import type { Storage } from '../../persistence/storage.js';
import { openStorage } from '../../persistence/storage.js';
import { ALL, appended, entriesOf, hardState } from '../support/contracts/log-store.js';
import { appliedAt, scanOf, valuesOf, written } from '../support/contracts/state-store.js';
import { unexpected } from './directories.js';

const KEYS = 400;
const PER_BATCH = 20;

export interface OpenedStorage extends Storage {
  readonly claim: DirectoryClaim;
}

export async function openOn(
  dataDir: string,
  engine: EngineName,
  fatal: (error: StorageError) => void = unexpected,
): Promise<OpenedStorage> {
  const claim = await claimDirectory(dataDir, engine);
  try {
    const options = { nodeId: 'node1', clusterName: 'demo', tailBytesMax: ALL, cacheBytes: 0 };
    return { ...(await openStorage({ claim, ...options, fatal })), claim };
  } catch (error) {
    await claim.release();
    throw error;
  }
}

export async function closed({ log, state, claim }: OpenedStorage): Promise<void> {
  await Promise.all([log.store.close(), state.close()]);
  await claim.release();
}

function keyOf(number: number): string {
  return `key${String(number % KEYS).padStart(4, '0')}`;
}

/**
 * What the state holds once it has applied `index`: every key written twice over, and some deleted.
 */
async function applyTo(storage: Storage, index: number): Promise<void> {
  const first = (index - 1) * PER_BATCH;
  const puts = Array.from({ length: PER_BATCH }, (_, i): [string, Buffer] => [
    keyOf(first + i),
    Buffer.from(`${first + i} `.repeat(20)),
  ]);
  const deletes = index % 5 === 0 ? [keyOf(first + PER_BATCH + 3)] : [];
  await written(storage.state, { applied: appliedAt(index), puts, deletes });
}

/** @param reopen makes table files of what would otherwise stay in the write-ahead logs. */
export async function fill(dataDir: string, engine: EngineName, reopen: boolean): Promise<void> {
  let storage = await openOn(dataDir, engine);
  for (let index = 1; index <= (2 * KEYS) / PER_BATCH; index += 1) {
    // A second leader replaces what the first one left uncommitted.
    const term = index > 20 ? 2 : 1;
    const last = (index - 1) * 3;
    const back = index === 21 ? 2 : 0;
    await appended(storage.log.store, {
      entries: entriesOf(last + 1 - back, last + 3, term),
      hardState: hardState(term, `node${term}`, last - back),
    });
    await applyTo(storage, index);
    if (reopen && index % 20 === 0) {
      await closed(storage);
      storage = await openOn(dataDir, engine);
    }
  }
  await closed(storage);
}

/**
 * What a node sees. `applied` may be lower than it was: what is missing is applied again from the
 * log.
 */
export interface Contents {
  readonly log: string;
  readonly applied: number;
  readonly rows: string;
  readonly gotten: string;
  readonly backwards: string;
}

export type Inspection =
  | { readonly kind: 'refused' | 'failed'; readonly error: unknown }
  | { readonly kind: 'incomplete' }
  | { readonly kind: 'intact'; readonly contents: Contents };

/** Opens the directory, reads everything in every way, and closes it. */
export async function inspect(dataDir: string, engine: EngineName): Promise<Inspection> {
  const errors: StorageError[] = [];
  let report: () => void = () => undefined;
  const failed = new Promise<undefined>((resolve) => (report = () => resolve(undefined)));
  let storage: OpenedStorage;
  try {
    storage = await openOn(dataDir, engine, (error) => {
      errors.push(error);
      report();
    });
  } catch (error) {
    return { kind: 'refused', error };
  }
  const contents = await Promise.race([contentsOf(storage), failed]);
  await closed(storage);
  if (errors.length > 0 || contents === undefined) return { kind: 'failed', error: errors[0] };
  return storage.logCheck.kind === 'damaged' ? { kind: 'incomplete' } : { kind: 'intact', contents };
}

async function contentsOf({ log, state }: Storage): Promise<Contents> {
  const everything = { limit: ALL, bytesMax: ALL };
  const text = (rows: ReadonlyArray<readonly [string, Buffer | undefined]>): string =>
    rows.flatMap(([key, value]) => (value === undefined ? [] : [`${key}=${value.toString()}`])).join();
  const keys = Array.from({ length: KEYS }, (_, number) => keyOf(number));
  const values = await valuesOf(state, keys);
  const { term, vote } = log.recovered.hardState ?? { term: 0, vote: undefined };
  return {
    log: JSON.stringify([term, vote, log.recovered.tail]),
    applied: state.recovered.index,
    rows: text((await scanOf(state, everything)).entries),
    gotten: text(keys.map((key, i) => [key, values[i]])),
    backwards: text([...(await scanOf(state, { ...everything, reverse: true })).entries].reverse()),
  };
}

/** The content of the state at this applied index, from a separate directory. */
export async function rowsAfter(dataDir: string, engine: EngineName, applied: number): Promise<string> {
  const storage = await openOn(dataDir, engine);
  for (let index = 1; index <= applied; index += 1) await applyTo(storage, index);
  const { rows } = await contentsOf(storage);
  await closed(storage);
  return rows;
}

/** A randomly generated fault of one file. */
export interface Fault {
  readonly file: number;
  readonly where: number;
  readonly cut: boolean;
}

/** Copies `from` to `to` and damages one of its files; returns a description. */
export async function damagedCopy(from: string, to: string, fault: Fault): Promise<string> {
  await rm(to, { recursive: true, force: true });
  await cp(from, to, { recursive: true });
  const files: string[] = [];
  for (const entry of (await readdir(to, { recursive: true })).sort()) {
    const file = await stat(path.join(to, entry));
    // The lock is an empty database, which is recreated if damaged.
    if (file.isFile() && file.size > 0 && !entry.startsWith('lock/')) files.push(entry);
  }
  const name = files[fault.file % files.length] ?? '';
  const file = path.join(to, name);
  const bytes = await readFile(file);
  const at = fault.where % bytes.length;
  if (fault.cut) await truncate(file, at);
  else {
    bytes.writeUInt8(bytes.readUInt8(at) ^ (1 << (fault.where % 8)), at);
    await writeFile(file, bytes);
  }
  return `${name} ${fault.cut ? 'cut' : 'flipped'} at ${at}`;
}
