/** Holds the page on the calls between nodes against the code. */

import { readdirSync } from 'node:fs';
import test from 'ava';
import { z } from 'zod';
import {
  decodeRequest,
  decodeResponse,
  encodeRequest,
  fieldsOf,
  RAFT_METHODS,
  requestShapes,
} from '../../../server/rpc/methods/raft-wire.js';
import { blocksOf, readPage } from '../../docs/blocks.js';

const METHODS_FOLDER = 'server/rpc/methods';
const page = readPage('docs/internals/rpc.md');

test('the page lists exactly the methods that the source names', (t) => {
  const source = readdirSync(METHODS_FOLDER).map((file) => readPage(`${METHODS_FOLDER}/${file}`));
  const named = new Set(source.join().match(/(?<=')[a-z]+\.[a-zA-Z]+(?=')/g));
  t.true(named.has(RAFT_METHODS.appendEntries));
  t.deepEqual(page.match(/(?<=^\| `)[^`]+/gm)?.toSorted(), [...named].toSorted());
});

test('a node reads and writes the exchange as the page shows it', (t) => {
  const [call, answer] = blocksOf(page).map(({ text }) => JSON.parse(text) as Record<string, unknown>);
  const ends = { from: 'node1', to: 'node2' };
  t.is(call!['method'], RAFT_METHODS.appendEntries);
  const params = z.strictObject(requestShapes.appendEntries).parse(call!['params']);
  const request = decodeRequest('appendEntries', ends, params, Buffer.alloc(Number(params.entries[0]!.data)));
  t.deepEqual(encodeRequest(request).fields, params);
  t.deepEqual(answer!['result'], fieldsOf(decodeResponse('appendEntries', answer!['result'], ends)!));
});
