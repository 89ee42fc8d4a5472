/** Logs that a release has applied, with its results. */

import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';
import { ROOT } from '../../../scripts/launcher/cluster.js';
import { writeStamp } from '../../../state-machine/codec/commands.js';
import { CHAIN_ROW } from '../../../state-machine/kv/hash-chain.js';
import type { Row } from '../../../state-machine/kv/rows.js';
import type { Release } from '../generator/earlier-release.js';
import { Run } from '../generator/run.js';

export interface RecordedLog {
  readonly name: string;
  /** In hex, from index 1 on. Spaces separate the results of an entry's commands. */
  readonly entries: readonly (readonly [entry: string, results: string, chain: string])[];
  /** Of the final state. It also covers the rows that the chain leaves out, such as the history. */
  readonly rowsHash: string;
}

const FOLDER = path.join(ROOT, 'test/state-machine/released');
const SEEDS = 12;

export function readLogs(): (RecordedLog & { readonly version: string })[] {
  return readdirSync(FOLDER).flatMap((file) => {
    const version = /^logs-(.+)\.json\.br$/.exec(file)?.[1];
    if (version === undefined) return [];
    const json = brotliDecompressSync(readFileSync(path.join(FOLDER, file))).toString();
    return (JSON.parse(json) as RecordedLog[]).map((log) => ({ version, ...log }));
  });
}

export function hashRows(rows: ReadonlyMap<Row, Buffer>): string {
  const hash = createHash('sha256');
  for (const row of [...rows.keys()].toSorted())
    hash.update(JSON.stringify([row, rows.get(row)!.toString('hex')]));
  return hash.digest('hex');
}

/** This build only generates the entries. The release decodes and applies them. */
export function recordLog(release: Release, seed: number): RecordedLog {
  const run = new Run(seed, release.STATE_FORMAT);
  run.generate();
  const rows = new Map<Row, Buffer>();
  const entries = run.log.map(({ bytes, index, stampMs }) => {
    writeStamp(bytes, stampMs);
    const { results } = release.applyToRows(rows, [{ commands: release.commandsOf(bytes), index, stampMs }]);
    const encoded = results.flat().map((result) => release.encodeResult(result).toString('hex'));
    return [bytes.toString('hex'), encoded.join(' '), rows.get(CHAIN_ROW)?.toString('hex') ?? ''] as const;
  });
  return { name: `seed ${seed}`, entries, rowsHash: hashRows(rows) };
}

export function writeLogs(release: Release, version: string): void {
  const logs = Array.from({ length: SEEDS }, (_, at) => recordLog(release, at + 1));
  writeFileSync(path.join(FOLDER, `logs-${version}.json.br`), brotliCompressSync(JSON.stringify(logs)));
}
