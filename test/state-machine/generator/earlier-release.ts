/**
 * Gives the log of a seed to the build of an earlier release, with which a node may share a
 * cluster.
 */

import assert from 'node:assert/strict';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type { applyToRows } from '../../../apps/testing/invariants/apply-to-rows.js';
import type { commandsOf } from '../../../state-machine/codec/batch.js';
import type { encodeResult } from '../../../state-machine/codec/results.js';
import { checkDerivedRows } from './derived-rows.js';
import { Replica } from './replica.js';
import { compareRows, encodeResults, type Run } from './run.js';

export interface Release {
  readonly STATE_FORMAT: number;
  readonly applyToRows: typeof applyToRows;
  readonly commandsOf: typeof commandsOf;
  readonly encodeResult: typeof encodeResult;
}

export async function loadRelease(clone: string): Promise<Release> {
  const release = {};
  for (const file of [
    'state-machine/kv/state-format.js',
    'state-machine/codec/batch.js',
    'state-machine/codec/results.js',
    'apps/testing/invariants/apply-to-rows.js',
  ])
    Object.assign(release, await import(pathToFileURL(path.resolve(clone, 'dist', file)).href));
  return release as Release;
}

/** Compares up to the entry at which that release throws, or damages its own indexes. */
export function compareWithRelease({ log }: Run, release: Release): void {
  const [ours, theirs] = [new Replica(), new Replica()];
  for (const entry of log) {
    const commands = release.commandsOf(entry.bytes);
    const results = attempt(() => release.applyToRows(theirs.rows, [{ ...entry, commands }]).results);
    if (results instanceof Error) return;
    const how = `in the earlier release: entry ${entry.index}`;
    assert(
      encodeResults(ours.applyBatch([entry]).flat()).equals(encodeResults(results.flat())),
      `a result differs ${how}`,
    );
    const difference = attempt(() => compareRows(how, ours.rows, theirs.rows));
    if (!(difference instanceof Error)) continue;
    if (!(attempt(() => checkDerivedRows(theirs)) instanceof Error)) throw difference;
    // What that release has left must not stop this one.
    for (const later of log.slice(entry.index)) theirs.applyBatch([later]);
    return;
  }
}

function attempt<T>(action: () => T): T | Error {
  try {
    return action();
  } catch (error) {
    return error as Error;
  }
}
