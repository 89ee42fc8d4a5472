/**
 * During a rolling upgrade, members of the previous release apply the entries of this one, and stop
 * at the first that they can't decode. If a test here fails, follow
 * `docs/internals/new-operation.md`. The record of the previous release must not be edited.
 */

import test from 'ava';
import { FIRST_FORMAT, STATE_FORMAT } from '../../state-machine/kv/state-format.js';
import { readCommand } from '../../state-machine/codec/commands.js';
import { COMMANDS, formatOf } from '../../state-machine/commands.js';
import { KEY_OPERATIONS } from '../../state-machine/operations.js';
import { PREVIOUS_VERSION } from '../real/releases.js';
import { readRecord } from './released/record.js';
import { decodeSample, listSamples } from './released/samples.js';
import { longTest } from '../support/size.js';

const PREVIOUS = readRecord();
const DECODER = { STATE_FORMAT, COMMANDS, readCommand };
const REMEDY = `a new feature of format ${PREVIOUS.stateFormat + 1} in state-machine/kv/state-format.ts`;

longTest('whatever the previous release cannot read waits for a newer state format', (t) => {
  const samples = listSamples(DECODER);
  const unsafe = samples
    .filter(({ command }) => formatOf(command) <= PREVIOUS.stateFormat)
    .flatMap(({ parts }) => parts.filter((part) => !(part in PREVIOUS.parts)));
  t.deepEqual([...new Set(unsafe)], [], `${PREVIOUS.version} can't read these, so they need ${REMEDY}`);

  const declared = Object.entries(KEY_OPERATIONS).flatMap(([op, { options = {} }]) => [
    op,
    ...Object.keys(options).map((name) => `${op}.${name}`),
  ]);
  const paths = new Set(samples.flatMap(({ parts }) => parts.map((part) => part.split(/: |=/)[1])));
  t.deepEqual(
    [...Object.keys(COMMANDS), ...declared].filter((path) => !paths.has(path)),
    [],
    'released/samples.ts invents no bytes that decode to these, so they were not checked',
  );
});

test('the bytes of the previous release keep their meaning', (t) => {
  for (const [part, hex] of Object.entries(PREVIOUS.parts)) {
    const why = `${part} has another encoding; new operations and options go to the end of their tables`;
    t.notThrows(() => t.true(decodeSample(DECODER, Buffer.from(hex, 'hex')).parts.includes(part), why), why);
  }
});

test('a released state format gains no feature, and loses none', (t) => {
  const released = Object.entries(FIRST_FORMAT).filter(([, format]) => format <= PREVIOUS.stateFormat);
  t.deepEqual(Object.fromEntries(released), PREVIOUS.features, `anything new needs ${REMEDY}`);
});

test('the record is that of the previous release', (t) => {
  t.is(PREVIOUS.version, PREVIOUS_VERSION, 'run `npm run release:record -- CLONE` with a built clone of it');
});
