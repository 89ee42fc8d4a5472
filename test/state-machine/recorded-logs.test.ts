/**
 * Logs that earlier releases have applied, with the commands and options of every state format.
 * Every later release must get the same from their bytes, so the recordings never change.
 */

import { MACHINE } from '../../state-machine/machine.js';
import { inspect } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { takeBatch } from '../../state-machine/kv/apply.js';
import type { CommandEntry } from '../../state-machine/command.js';
import { commandsOf } from '../../state-machine/codec/batch.js';
import { readStamp } from '../../state-machine/codec/commands.js';
import { encodeResult } from '../../state-machine/codec/results.js';
import { CHAIN_ROW } from '../../state-machine/kv/hash-chain.js';
import type { Row } from '../../state-machine/kv/rows.js';
import { applyToRows } from '../../apps/testing/invariants/apply-to-rows.js';
import { bySize, tableTest } from '../support/size.js';
import { hashRows, readLogs, type RecordedLog } from './released/logs.js';

const LOGS = readLogs();

function decodeEntries(log: RecordedLog): CommandEntry[] {
  return log.entries.map(([hex], at) => {
    const bytes = Buffer.from(hex, 'hex');
    return { commands: commandsOf(bytes), index: at + 1, stampMs: readStamp(bytes) };
  });
}

test('there are logs of the state formats up to 6, of 7, and of 9 to 14', (t) => {
  const versions = LOGS.map(({ version }) => version);
  for (const version of ['0.4.0', '0.5.0', '0.6.0', '0.7.0', '0.15.0', '0.16.0', '0.18.0', '0.19.0'])
    t.true(versions.includes(version), version);
});

for (const log of LOGS)
  for (const entriesMax of bySize({ short: [64], long: [1, 64] }))
    (entriesMax === 64 ? tableTest : test)(
      `a log of ${log.version} has the same effect: ${log.name}, in batches of ${entriesMax}`,
      (t: ExecutionContext) => {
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
      },
    );
