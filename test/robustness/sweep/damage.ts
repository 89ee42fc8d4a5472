/** Faults of single files: a flipped bit, or a truncation. */

import { readFileSync, readdirSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import type { Random } from '../../../apps/testing/random.js';

export type FaultKind = 'flip' | 'cut';

export interface Damage {
  readonly kind: FaultKind;
  /** Relative to the data directory. */
  readonly file: string;
  /** The file's name without its number: files of one group share a row of the table. */
  readonly group: string;
  readonly at: number;
  /** Puts the file back as it was. */
  readonly undo: () => void;
}

/** All files that are not empty. */
export function filesIn(dataDir: string): readonly { readonly name: string; readonly bytes: number }[] {
  const found: { name: string; bytes: number }[] = [];
  for (const name of readdirSync(dataDir, { recursive: true, encoding: 'utf8' }).sort()) {
    const { size } = statSync(path.join(dataDir, name));
    const isFile = statSync(path.join(dataDir, name)).isFile();
    if (isFile && size > 0 && !name.startsWith('set-aside-')) found.push({ name, bytes: size });
  }
  return found;
}

/**
 * With `byKind`, every kind of file is equally likely to be hit, whatever its size; otherwise every
 * byte is.
 */
export function damageOne(dataDir: string, kind: FaultKind, byKind: boolean, random: Random): Damage {
  const files = filesIn(dataDir);
  const { name, at } = byKind ? ofAnyKind(files, random) : ofAllBytes(files, random);
  const file = path.join(dataDir, name);
  const before = readFileSync(file);
  if (kind === 'cut') truncateSync(file, at);
  else {
    const after = Buffer.from(before);
    after.writeUInt8(before.readUInt8(at) ^ (1 << random.integer(0, 7)), at);
    writeFileSync(file, after);
  }
  return { kind, file: name, group: groupOf(name), at, undo: () => writeFileSync(file, before) };
}

type Files = ReturnType<typeof filesIn>;
interface Target {
  readonly name: string;
  readonly at: number;
}

function ofAnyKind(files: Files, random: Random): Target {
  const group = random.pick([...new Set(files.map(({ name }) => groupOf(name)))].sort());
  const { name, bytes } = random.pick(files.filter((file) => groupOf(file.name) === group));
  return { name, at: random.integer(0, bytes - 1) };
}

function ofAllBytes(files: Files, random: Random): Target {
  let at = random.integer(0, files.reduce((sum, { bytes }) => sum + bytes, 0) - 1);
  for (const { name, bytes } of files) {
    if (at < bytes) return { name, at };
    at -= bytes;
  }
  throw new Error('there is no file to damage');
}

function groupOf(name: string): string {
  // The lock database is always empty.
  if (name.startsWith('lock/')) return 'lock/*';
  return name
    .replace(/[\da-f-]{8,}\.(snap|part|incoming)/, '*.$1')
    .replace(/(\D)\d{6,}/g, '$1*')
    .replace(/\.old\.\d+/, '.old');
}
