/** Entries, and archives in temporary directories. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { listFullBackups } from '../../backup/catalog.js';
import { readMarker } from '../../backup/ownership.js';
import { readLog, type TimedEntry } from '../../backup/read-log.js';
import { DirectoryTarget } from '../../backup/targets/directory-target.js';
import type { Target } from '../../backup/targets/target.js';
import { encodeCommand, writeStamp } from '../../state-machine/codec/commands.js';
import type { Command } from '../../state-machine/command.js';
import type { KeyRing } from '../../persistence/encryption/key-ring.js';
import type { Entry } from '../../raft/entry.js';

export function temporaryTarget(t: ExecutionContext): DirectoryTarget {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-archive-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  return new DirectoryTarget(folder);
}

export function commandEntry(index: number, term: number, stampMs: number, command: Command): Entry {
  const data = encodeCommand(command);
  writeStamp(data, stampMs);
  return { index, term, type: 'command', data };
}

/** Its stamp is its index. */
export function setEntry(index: number, term = 1, value = `value ${index}`): Entry {
  return commandEntry(index, term, index, { op: 'set', key: `k${index}`, value: Buffer.from(value) });
}

/** What a restore would replay after the full backup at `position` in their list. */
export async function readEntries(target: Target, position: number, keys?: KeyRing): Promise<TimedEntry[]> {
  const full = (await listFullBackups(target)).at(position)!;
  const { clusterId } = (await readMarker(target))!;
  const all: TimedEntry[] = [];
  for await (const { entries } of readLog(target, full, { clusterId, keys })) all.push(...entries);
  return all;
}

export async function listNames(target: Target): Promise<string[]> {
  const names: string[] = [];
  for await (const { name } of target.list('')) names.push(name);
  return names;
}
