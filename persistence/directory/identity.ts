/**
 * The owner of a data directory. `identity.json` keeps a node from using the data of another node,
 * another cluster or a newer format. It also holds the incarnation, a unique id created with the
 * directory, which tells a wiped disk from the one that voted under the same node id (see
 * `Member.incarnation`).
 */

import { readFileSync } from 'node:fs';
import { readdir, readFile } from 'node:fs/promises';
import path from 'node:path';
import { crc32 } from 'node:zlib';
import { z } from 'zod';
import { STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import type { LostFile } from '../checks/file-checks.js';
import type { EngineName } from '../engine/engine.js';
import { StorageError, openError } from '../errors.js';
import { errorCode, ifExists, jsonOf, makeDirectory, replaceFile, replaceFileSync } from '../files.js';
import { createIncarnation } from './incarnation.js';

/**
 * The version of a directory whose state has format 1 (`state-machine/kv/state-format.ts`); each
 * later format has the next number. A change to the layout of the log raises it as well.
 */
const OLDEST_VERSION = 3;
const NEWEST_VERSION = OLDEST_VERSION + STATE_FORMAT - 1;
/**
 * Added to the format version of an encrypted directory, so earlier releases refuse it as too new.
 */
const ENCRYPTED = 100;
export const IDENTITY_FILE = 'identity.json';
/** If any of these exists without `identity.json`, the data's owner is unknown. */
const DATA = ['log', 'state', 'snapshots', 'watermark.0', 'watermark.1'];

const identitySchema = z.strictObject({
  formatVersion: z.int().min(OLDEST_VERSION).max(NEWEST_VERSION),
  /** The engine whose state is in the folder `state` (`choose-engine.ts`). */
  engine: z.string(),
  clusterName: z.string(),
  /** Null until the node has learnt the id of its cluster. */
  clusterId: z.string().min(1).nullable(),
  nodeId: z.string().min(1),
  incarnation: z.string().min(1),
});
/**
 * Without a checksum, a node with a damaged cluster id or incarnation would wait forever to be
 * accepted under the wrong one.
 */
const storedSchema = identitySchema.extend({ checksum: z.int() });
/** Parsed first, since the other fields may differ between formats. */
const versionSchema = z.looseObject({ formatVersion: z.int() });

export interface Identity extends Readonly<z.infer<typeof identitySchema>> {
  /** Whether log, state and snapshots are encrypted (`encryption/`). Default: false. */
  readonly isEncrypted?: boolean;
}

/** The identity according to the configuration. */
export interface ExpectedIdentity {
  readonly nodeId: string;
  readonly clusterName: string;
  /** Recorded if the directory is new. */
  readonly engine: EngineName;
  /** Whether there is a data key for the directory. Default: false. */
  readonly isEncrypted?: boolean;
}

/**
 * Reads the identity of a data directory, or creates one if the directory is missing or holds no
 * data yet. The caller must hold the directory's lock.
 *
 * @throws StorageError `unusable` for a directory of another node, cluster or newer format, for
 * data without an identity, and for an inaccessible directory; `damaged` for a file that cannot be
 * parsed; `write` when the disk fails.
 */
export async function openIdentity(dataDir: string, expected: ExpectedIdentity): Promise<Identity> {
  const file = path.join(dataDir, IDENTITY_FILE);
  try {
    const text = (await ifExists(readFile(file, 'utf8'))) ?? (await create(dataDir, file, expected));
    const stored = parse(file, text);
    // A node that was refused for its cluster's name must be able to try again with another.
    const clusterName = stored.clusterId === null ? expected.clusterName : stored.clusterName;
    const identity = check(file, { ...stored, clusterName }, expected);
    if (clusterName !== stored.clusterName) await writeIdentity(dataDir, identity);
    return identity;
  } catch (error) {
    throw identityError(file, error);
  }
}

/**
 * The engine that the file names. Undefined if the file is missing or unreadable, which
 * `openIdentity` reports later.
 */
export async function recordedEngine(dataDir: string): Promise<string | undefined> {
  return (await findIdentity(dataDir))?.engine;
}

/** Undefined if the file is missing or unreadable. */
export async function findIdentity(dataDir: string): Promise<Identity | undefined> {
  try {
    return parse(IDENTITY_FILE, await readFile(path.join(dataDir, IDENTITY_FILE), 'utf8'));
  } catch {
    return undefined;
  }
}

/** Checks the file's content instead of its inode, since the node itself replaces the file. */
export async function checkIdentityFile(
  dataDir: string,
  { incarnation }: Identity,
): Promise<LostFile | undefined> {
  const file = path.join(dataDir, IDENTITY_FILE);
  const text = await ifExists(readFile(file, 'utf8'));
  if (text === undefined) return { file, how: 'deleted' };
  if (jsonOf(text) === undefined) return { file, how: 'truncated' };
  return text.includes(incarnation) ? undefined : { file, how: 'replaced' };
}

/**
 * Durably records the cluster that the directory belongs to.
 *
 * @param identity pass it with `clusterId: null` to overwrite the id on disk, as
 *   `--force-new-cluster` does
 * @throws StorageError `unusable` if `identity` names another cluster; `write` if the disk fails.
 */
export async function recordClusterId(
  dataDir: string,
  identity: Identity,
  clusterId: string,
): Promise<Identity> {
  const file = path.join(dataDir, IDENTITY_FILE);
  if (identity.clusterId === clusterId) return identity;
  if (identity.clusterId !== null) {
    throw new StorageError(
      'unusable',
      `${file} belongs to cluster id ${identity.clusterId}, not ${clusterId}: check cluster.peers, or start this node with an empty raft.dataDir`,
    );
  }
  try {
    // Read the version again: a backup that was restored meanwhile may have raised it.
    const { formatVersion } = parse(file, await readFile(file, 'utf8'));
    const recorded = { ...identity, formatVersion, clusterId };
    await replaceFile(file, format(recorded));
    return recorded;
  } catch (error) {
    throw identityError(file, error);
  }
}

/** The newest format that the state in the directory may have. */
export function stateFormatOf({ formatVersion }: Identity): number {
  return formatVersion - OLDEST_VERSION + 1;
}

/** Records durably that the state is about to have this format. Throws if the disk fails. */
export function recordStateFormat(dataDir: string, stateFormat: number): void {
  const file = path.join(dataDir, IDENTITY_FILE);
  const identity = parse(file, readFileSync(file, 'utf8'));
  replaceFileSync(file, format({ ...identity, formatVersion: OLDEST_VERSION + stateFormat - 1 }));
}

/** Writes the identity file durably. */
export function writeIdentity(directory: string, identity: Identity): Promise<void> {
  return replaceFile(path.join(directory, IDENTITY_FILE), format(identity));
}

/** Returns the text of the new file. */
async function create(dataDir: string, file: string, expected: ExpectedIdentity): Promise<string> {
  await makeDirectory(dataDir);
  const names = await readdir(dataDir);
  const data = DATA.find((name) => names.includes(name));
  if (data !== undefined) {
    throw new StorageError(
      'unusable',
      `${file} is missing, but ${path.join(dataDir, data)} exists: put the file back, or start this node with an empty raft.dataDir`,
    );
  }
  const text = format({
    formatVersion: OLDEST_VERSION,
    engine: expected.engine,
    clusterName: expected.clusterName,
    clusterId: null,
    nodeId: expected.nodeId,
    incarnation: createIncarnation(Date.now()),
    ...(expected.isEncrypted === true && { isEncrypted: true }),
  });
  await replaceFile(file, text);
  return text;
}

function format(identity: Identity): string {
  const { isEncrypted: _, ...stored } = { ...identity, formatVersion: storedVersion(identity) };
  return `${JSON.stringify({ ...stored, checksum: checksumOf(identity) }, undefined, 2)}\n`;
}

function storedVersion({ formatVersion, isEncrypted }: Identity): number {
  return formatVersion + (isEncrypted === true ? ENCRYPTED : 0);
}

function checksumOf(identity: Identity): number {
  const { engine, clusterName, clusterId, nodeId, incarnation } = identity;
  const formatVersion = storedVersion(identity);
  return crc32(JSON.stringify([formatVersion, engine, clusterName, clusterId, nodeId, incarnation]));
}

function parse(file: string, text: string): Identity {
  const json = jsonOf(text);
  if (json === undefined) throw damaged(file, 'it is not JSON');
  const found = versionSchema.safeParse(json).data;
  const isEncrypted = found !== undefined && found.formatVersion > ENCRYPTED;
  const version = (found?.formatVersion ?? 0) - (isEncrypted ? ENCRYPTED : 0);
  if (version > NEWEST_VERSION) {
    throw new StorageError(
      'unusable',
      `${file} has format ${version}, but this version only reads formats up to ${NEWEST_VERSION}: start the version that wrote it`,
    );
  }
  if (version >= 1 && version < OLDEST_VERSION) {
    throw new StorageError(
      'unusable',
      `${file} has format ${version}, but the oldest format that this version reads is ${OLDEST_VERSION}: start the version that wrote it, "kv export" its keys, and "kv import" them into an empty cluster that runs this version`,
    );
  }
  const stored = storedSchema.safeParse(found === undefined ? json : { ...found, formatVersion: version });
  if (!stored.success) {
    const issue = stored.error.issues[0];
    const what = [issue?.path.join('.'), issue?.message].filter(Boolean).join(': ');
    throw damaged(file, what, stored.error);
  }
  const { checksum, ...rest } = stored.data;
  const identity = { ...rest, ...(isEncrypted && { isEncrypted }) };
  if (checksum !== checksumOf(identity)) throw damaged(file, 'its checksum does not match');
  return identity;
}

function damaged(file: string, what: string, cause?: unknown): StorageError {
  const remedy = 'restore it from a backup, or discard the data with --rejoin';
  return new StorageError('damaged', `${file} is damaged: ${what}; ${remedy}`, cause);
}

function check(file: string, identity: Identity, expected: ExpectedIdentity): Identity {
  if (identity.nodeId !== expected.nodeId) {
    throw new StorageError(
      'unusable',
      `${file} belongs to node ${identity.nodeId}, not ${expected.nodeId}: correct raft.nodeID, or use a different raft.dataDir (KV_DATA_DIR); if ${identity.nodeId} was a mistake and has stored nothing, you can safely delete ${path.dirname(file)}`,
    );
  }
  if (identity.clusterName !== expected.clusterName) {
    throw new StorageError(
      'unusable',
      `${file} belongs to cluster ${identity.clusterName}, not ${expected.clusterName}: correct cluster.name, or use a different raft.dataDir (KV_DATA_DIR)`,
    );
  }
  if (identity.isEncrypted === true && expected.isEncrypted !== true) {
    throw new StorageError(
      'unusable',
      `${file} marks the directory as encrypted, but there is no datakey.0 or datakey.1 beside it: put one of them back, or start this node with an empty raft.dataDir`,
    );
  }
  return identity;
}

/** Only errors of the file system are converted. */
function identityError(file: string, error: unknown): unknown {
  return errorCode(error) === undefined ? error : openError(file, error);
}
