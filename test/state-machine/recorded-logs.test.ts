/**
 * Logs that release 0.4.0 has applied, with the commands and options of state formats 1 to 6. Every
 * later release must get the same from their bytes, so the recording never changes.
 */

import { MACHINE } from '../../state-machine/machine.js';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { inspect } from 'node:util';
import { brotliDecompressSync } from 'node:zlib';
import test from 'ava';
import { takeBatch } from '../../state-machine/kv/apply.js';
import type { CommandEntry } from '../../state-machine/command.js';
import { commandsOf } from '../../state-machine/codec/batch.js';
import { readStamp } from '../../state-machine/codec/commands.js';
import { encodeResult } from '../../state-machine/codec/results.js';
import { CHAIN_ROW } from '../../state-machine/kv/hash-chain.js';
import type { Row } from '../../state-machine/kv/rows.js';
import { applyToRows } from '../../apps/testing/invariants/apply-to-rows.js';
import { bySize } from '../support/size.js';

interface RecordedLog {
  readonly name: string;
  /** In hex, from index 1 on. Spaces separate the results of an entry's commands. */
  readonly entries: readonly (readonly [entry: string, results: string, chain: string])[];
  /** Of the final state. It also covers the rows that the chain leaves out, such as the history. */
  readonly rowsHash: string;
}

const FILE = new URL('../../../test/state-machine/logs-0.4.0.json.br', import.meta.url);
const LOGS = JSON.parse(brotliDecompressSync(readFileSync(FILE)).toString()) as RecordedLog[];

function decodeEntries(log: RecordedLog): CommandEntry[] {
  return log.entries.map(([hex], at) => {
    const bytes = Buffer.from(hex, 'hex');
    return { commands: commandsOf(bytes), index: at + 1, stampMs: readStamp(bytes) };
  });
}

function hashRows(rows: ReadonlyMap<Row, Buffer>): string {
  const hash = createHash('sha256');
  for (const row of [...rows.keys()].toSorted())
    hash.update(JSON.stringify([row, rows.get(row)!.toString('hex')]));
  return hash.digest('hex');
}

for (const log of LOGS)
  for (const entriesMax of bySize({ short: [64], long: [1, 64] }))
    test(`a log of 0.4.0 has the same effect: ${log.name}, in batches of ${entriesMax}`, (t) => {
      const rows = new Map<Row, Buffer>();
      for (const left = decodeEntries(log); left.length > 0;) {
        const applied = applyToRows(rows, takeBatch(MACHINE, left.slice(0, entriesMax)));
        const batch = left.splice(0, applied.results.length);
        const recorded = batch.map(({ index }) => log.entries[index - 1]!);
        const expected = [...recorded.map(([, results]) => results), recorded.at(-1)![2]];
        const actual = applied.results.map((results) =>
          results.map((result) => encodeResult(result).toString('hex')).join(' '),
        );
        actual.push(rows.get(CHAIN_ROW)?.toString('hex') ?? '');
        if (actual.join() !== expected.join())
          t.deepEqual(actual, expected, `the results and the chain of ${inspect(batch, { depth: 8 })}`);
      }
      t.is(hashRows(rows), log.rowsHash);
    });
