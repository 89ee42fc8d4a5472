/** What the previous release can read. */

import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { loadRelease } from '../generator/earlier-release.js';
import { writeLogs } from './logs.js';
import { listSamples, type Decoder } from './samples.js';

export interface ReleaseRecord {
  readonly version: string;
  readonly stateFormat: number;
  readonly features: Readonly<Record<string, number>>;
  /** For each part, a command that has it, in hex. */
  readonly parts: Readonly<Record<string, string>>;
}

const FILE = new URL('../../../../test/state-machine/released/previous-release.json', import.meta.url);

export function readRecord(): ReleaseRecord {
  return JSON.parse(readFileSync(FILE, 'utf8')) as ReleaseRecord;
}

/** @param clone a built clone of the release */
export async function writeRecord(clone: string): Promise<void> {
  const release = {} as Decoder & { FIRST_FORMAT: ReleaseRecord['features'] };
  for (const file of [
    'state-machine/kv/state-format.js',
    'state-machine/commands.js',
    'state-machine/codec/commands.js',
  ])
    Object.assign(release, await import(pathToFileURL(path.resolve(clone, 'dist', file)).href));
  const parts: Record<string, string> = {};
  for (const sample of listSamples(release))
    for (const part of sample.parts) parts[part] ??= sample.bytes.toString('hex');
  const { version } = JSON.parse(readFileSync(path.join(clone, 'package.json'), 'utf8')) as ReleaseRecord;
  const record: ReleaseRecord = {
    version,
    stateFormat: release.STATE_FORMAT,
    features: release.FIRST_FORMAT,
    parts: Object.fromEntries(Object.entries(parts).toSorted(([a], [b]) => (a < b ? -1 : 1))),
  };
  // An entry has the same effect in all releases of a state format, so one recording is enough.
  if (record.stateFormat > readRecord().stateFormat) writeLogs(await loadRelease(clone), version);
  writeFileSync(FILE, `${JSON.stringify(record, undefined, 2)}\n`);
}
