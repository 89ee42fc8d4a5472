/**
 * The random key that encrypts a data directory. It is stored wrapped with the master key, so that
 * the master key can be rotated without rewriting the data, and in two files, so that a single
 * damaged one doesn't make the directory unreadable.
 */

import { createHmac, randomBytes } from 'node:crypto';
import { copyFile } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import { StorageError } from '../errors.js';
import { ifExists, jsonOf, makeDirectory, readSmallFile, replaceFile } from '../files.js';
import { KEY_BYTES } from './aead.js';
import type { WrappingKey, KeyRing } from './key-ring.js';

export const DATA_KEY_FILES = ['datakey.0', 'datakey.1'] as const;
const CONTEXT = 'data key';

const fileSchema = z.strictObject({
  /** The id of the master key. */
  keyId: z.string(),
  sealed: z.base64(),
});

export interface StoredDataKey {
  readonly key: Buffer;
  /** Both files are intact, and use the current master key. */
  readonly isCurrent: boolean;
}

/**
 * Undefined if the directory is not encrypted.
 *
 * @throws StorageError `unusable` if none of the keys decrypts it
 */
export async function readDataKey(
  dataDir: string,
  keys: KeyRing | undefined,
): Promise<StoredDataKey | undefined> {
  const files = await Promise.all(DATA_KEY_FILES.map((name) => readSmallFile(path.join(dataDir, name))));
  if (files.every((file) => file === undefined)) return undefined;
  const wanted = new Set<string>();
  const found = files.map((file) => {
    const parsed = fileSchema.safeParse(jsonOf(file?.toString() ?? ''));
    if (!parsed.success) return undefined;
    const { keyId, sealed } = parsed.data;
    wanted.add(keyId);
    const given = keys?.all.find(({ id }) => id === keyId);
    const key = given?.aead.open(CONTEXT, Buffer.from(sealed, 'base64'));
    return key && { key, isCurrent: given === keys?.current };
  });
  const key = found.find((one) => one !== undefined)?.key;
  if (key !== undefined) return { key, isCurrent: found.every((one) => one?.isCurrent === true) };
  throw new StorageError('unusable', describeMissingKey(dataDir, [...wanted], keys));
}

function describeMissingKey(dataDir: string, wanted: readonly string[], keys: KeyRing | undefined): string {
  const given = keys?.all.map(({ id }) => id) ?? [];
  if (wanted.length === 0 || wanted.some((id) => given.includes(id))) {
    const files = DATA_KEY_FILES.join(' and ');
    return `${dataDir} is encrypted, and ${files} in it are damaged: put one of them back from a copy, or start this node with an empty raft.dataDir`;
  }
  const has = given.length === 0 ? 'no key' : given.join(', ');
  return `${dataDir} is encrypted with key ${wanted.join(' or ')}, but storage.encryption has ${has}: configure the right key`;
}

export function newDataKey(): Buffer {
  return randomBytes(KEY_BYTES);
}

/** Writes one file after the other, so that one of them is always intact. */
export async function writeDataKey(dataDir: string, key: Uint8Array, masterKey: WrappingKey): Promise<void> {
  await makeDirectory(dataDir);
  for (const name of DATA_KEY_FILES) {
    const file: z.infer<typeof fileSchema> = {
      keyId: masterKey.id,
      sealed: masterKey.aead.seal(CONTEXT, key).toString('base64'),
    };
    await replaceFile(path.join(dataDir, name), `${JSON.stringify(file)}\n`);
  }
}

export async function copyDataKey(from: string, to: string): Promise<void> {
  for (const name of DATA_KEY_FILES) {
    await ifExists(copyFile(path.join(from, name), path.join(to, name)));
  }
}

/** Derives a key for another cipher, since a key must only be used with one. */
export function derivedKey(key: Uint8Array, purpose: string): Buffer {
  return createHmac('sha256', key).update(purpose).digest();
}
