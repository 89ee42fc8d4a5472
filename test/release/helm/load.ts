/**
 * An application that knows only the Service. It increments a counter and reads it back, and prints
 * each value, until its input ends. Any failed call, and any lost or doubled write, ends it with an
 * error.
 */

import { KVClient } from 'quorumkv-client';
import { rest } from '../../support/wait-for.js';

const { ENDPOINT = '', TOKEN = '', CA = '', KEY = '' } = process.env;
const kv = new KVClient({
  endpoints: [ENDPOINT],
  auth: { token: TOKEN },
  tls: { ca: CA },
  timeoutMs: 60_000,
});

process.stdin.resume();
for (let expected = 1; !process.stdin.readableEnded; expected += 1) {
  await kv.increment(KEY);
  const value = await kv.get(KEY);
  if (Number(value) !== expected)
    throw new Error(`${KEY} is ${JSON.stringify(value)} instead of ${expected}`);
  console.log(expected);
  await rest();
}
await kv.close();
