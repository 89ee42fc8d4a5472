/** Reads a file of `etcdctl snapshot save`: a bbolt database with every version of every key. */

import { createHash } from 'node:crypto';
import { open, type FileHandle } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import { messageOf } from '../../../../../configs/problem.js';
import { decode } from '../../../../../api/etcd/codec.js';
import type { MessageName, Received } from '../../../../../api/etcd/messages.js';
import { warn } from '../../../output.js';
import { detectBinaryFormat, openTemporaryFile, type BinaryFormat } from '../../input.js';
import { BoltFile, DamagedError, type ReadBytes } from './bolt-file.js';
import { toKeyValue } from '../key-values.js';
import type { Auth, KeyValue, Lease, Source } from '../stores.js';

/** A snapshot is whole sectors, and then their SHA-256. */
const SECTOR_BYTES = 512;
const DIGEST_BYTES = 32;
const READ_BYTES = 1 << 20;
/** The key of a version: revision (8), `_`, index in the revision (8); then `t` for a deletion. */
const VERSION_KEY_BYTES = 17;
const PAGE_KEYS_MAX = 1000;
const PAGE_BYTES_MAX = 8 << 20;

/** Reads the whole file once, so that damage shows before anything is written. */
export async function openSnapshot(file: string, signal: AbortSignal): Promise<Source> {
  let handle = await open(file);
  try {
    if ((await detectFormat(handle)) === 'gzip') handle = await unpack(handle, signal);
    checkFormat(file, await detectFormat(handle));
    const bolt = await openVerified(file, handle, signal);
    const { revision, newest } = await findNewestVersions(bolt);
    const leases = await readLeases(bolt);
    const auth = await readAuth(bolt);
    return {
      name: file,
      status: () => Promise.resolve({ revision, keys: newest.size }),
      pages: () => readPages(bolt, newest),
      leaseIds: () => Promise.resolve([...leases.keys()]),
      lease: (id) => Promise.resolve(leases.get(id)),
      auth: () => Promise.resolve(auth),
      close: () => handle.close(),
    };
  } catch (error) {
    await handle.close();
    if (!(error instanceof DamagedError)) throw error;
    throw new Error(`${file} is damaged: ${error.message}; save a new one with "etcdctl snapshot save"`, {
      cause: error,
    });
  }
}

async function detectFormat(handle: FileHandle): Promise<BinaryFormat | undefined> {
  if (!(await handle.stat()).isFile()) return undefined;
  return detectBinaryFormat((await handle.read({ buffer: Buffer.alloc(SECTOR_BYTES), position: 0 })).buffer);
}

function checkFormat(file: string, format: BinaryFormat | undefined): void {
  if (format === 'etcd') return;
  if (format === 'backup') throw new Error(`${file} is a quorumkv backup; use "kv restore"`);
  if (format === undefined || format === 'xls')
    throw new Error(`${file} is not an etcd snapshot; pass a file from "etcdctl snapshot save"`);
  const what = format === 'tar' || format === 'zip' ? `a ${format} archive` : `compressed with ${format}`;
  throw new Error(`${file} is ${what}; unpack it, and pass the snapshot inside`);
}

/** Into a temporary file, since a database is not read in order. Closes the packed one. */
async function unpack(packed: FileHandle, signal: AbortSignal): Promise<FileHandle> {
  const unpacked = await openTemporaryFile('unpack the snapshot first');
  const append = async (chunks: AsyncIterable<Buffer>): Promise<void> => {
    for await (const chunk of chunks) await unpacked.appendFile(chunk);
  };
  try {
    await pipeline(packed.createReadStream(), createGunzip({ chunkSize: READ_BYTES }), append, { signal });
    return unpacked;
  } catch (error) {
    await unpacked.close();
    const isFromZlib = error instanceof Error && 'code' in error && String(error.code).startsWith('Z_');
    throw isFromZlib ? new DamagedError(messageOf(error), { cause: error }) : error;
  }
}

async function openVerified(file: string, handle: FileHandle, signal: AbortSignal): Promise<BoltFile> {
  const read: ReadBytes = async (position, length) => {
    signal.throwIfAborted();
    const { buffer, bytesRead } = await handle.read({ buffer: Buffer.alloc(length), position });
    return buffer.subarray(0, bytesRead);
  };
  const stats = await handle.stat();
  const bolt = await BoltFile.open(read, stats.size);
  if (stats.size % SECTOR_BYTES === 0) {
    warn(`${file} has no checksum; if it is from a data directory, it may lack the latest writes`);
    return bolt;
  }
  const end = stats.size - DIGEST_BYTES;
  const hash = createHash('sha256');
  for (let at = 0; at < end; at += READ_BYTES) hash.update(await read(at, Math.min(READ_BYTES, end - at)));
  if (!hash.digest().equals(await read(end, DIGEST_BYTES))) throw new DamagedError('checksum mismatch');
  return bolt;
}

/** `newest` maps each existing key to the bbolt key of its newest version, both as latin1. */
async function findNewestVersions(bolt: BoltFile) {
  const newest = new Map<string, string>();
  let revision = 1;
  for await (const [version, record] of bolt.entries('key')) {
    revision = Math.max(revision, decodeRevision(version));
    const key = toKeyValue(decodeRecord('KeyValue', record)).key.toString('latin1');
    // A restore with --bump-revision leaves a record without a key.
    if (version.length > VERSION_KEY_BYTES || key === '') newest.delete(key);
    else newest.set(key, version.toString('latin1'));
  }
  // A compaction may have removed the record of the newest revision.
  for await (const [name, value] of bolt.entries('meta'))
    if (name.toString().endsWith('CompactRev')) revision = Math.max(revision, decodeRevision(value));
  return { revision, newest };
}

async function readLeases(bolt: BoltFile): Promise<ReadonlyMap<string, Lease>> {
  const leases = new Map<string, Lease>();
  for await (const [, record] of bolt.entries('lease')) {
    const { ID, TTL: ttl, RemainingTTL: remainingTtl } = decodeRecord('StoredLease', record);
    const id = String(ID);
    // etcd stores the remaining time only if it runs with lease checkpoints.
    leases.set(id, { id, ttlMs: ttl * 1000, ttlLeftMs: (remainingTtl > 0 ? remainingTtl : ttl) * 1000 });
  }
  return leases;
}

async function readAuth(bolt: BoltFile): Promise<Auth> {
  let isEnabled = false;
  for await (const [name, value] of bolt.entries('auth'))
    isEnabled ||= name.toString() === 'authEnabled' && value[0] === 1;
  if (!isEnabled) return { status: 'disabled' };
  const users: Received<'StoredUser'>[] = [];
  const roles: Received<'StoredRole'>[] = [];
  for await (const [, record] of bolt.entries('authUsers')) users.push(decodeRecord('StoredUser', record));
  for await (const [, record] of bolt.entries('authRoles')) roles.push(decodeRecord('StoredRole', record));
  return { status: 'enabled', users, roles };
}

async function* readPages(
  bolt: BoltFile,
  newest: ReadonlyMap<string, string>,
): AsyncGenerator<KeyValue[], void> {
  let page: KeyValue[] = [];
  let bytes = 0;
  for await (const [version, record] of bolt.entries('key')) {
    const kv = toKeyValue(decodeRecord('KeyValue', record));
    if (newest.get(kv.key.toString('latin1')) !== version.toString('latin1')) continue;
    page.push(kv);
    bytes += record.length;
    if (page.length < PAGE_KEYS_MAX && bytes < PAGE_BYTES_MAX) continue;
    yield page;
    [page, bytes] = [[], 0];
  }
  yield page;
}

function decodeRevision(version: Buffer): number {
  const revision = version.length < VERSION_KEY_BYTES ? NaN : Number(version.readBigUInt64BE(0));
  if (!Number.isSafeInteger(revision)) throw new DamagedError('a revision is malformed');
  return revision;
}

function decodeRecord<Name extends MessageName>(name: Name, record: Buffer): Received<Name> {
  try {
    return decode(name, record) as Received<Name>;
  } catch (cause) {
    throw new DamagedError('a record is malformed', { cause });
  }
}
