/**
 * Runs the load of one run on systems with different protocols, in a separate process, as
 * configured by the file in BENCH_LOAD: each caller has a connection, and one request at a time.
 */

import { readFileSync } from 'node:fs';
import { createHistogram } from 'node:perf_hooks';
import { loadFile } from './load.js';
import { Session, type Protocol } from '../systems/sessions.js';
import { fill, systemNamed } from '../systems/systems.js';
import { randomKey } from './workloads.js';

const HEAD_END = '\r\n\r\n';

/** For answers with a `Content-Length`, as all of quorumkv's are. */
const http: Protocol = {
  encode({ method, path, body }) {
    const length = body === undefined ? '' : `\r\nContent-Length: ${Buffer.byteLength(body)}`;
    return `${method} ${path} HTTP/1.1\r\nHost: bench${length}${HEAD_END}${body ?? ''}`;
  },
  lengthOf(received) {
    const headEnd = received.indexOf(HEAD_END);
    if (headEnd < 0) return undefined;
    const length = /\r\ncontent-length: (\d+)/i.exec(received.toString('latin1', 0, headEnd))?.[1];
    return headEnd + HEAD_END.length + Number(length ?? 0);
  },
  decode(message) {
    const text = message.toString();
    if (!text.startsWith('HTTP/1.1 200 ')) throw new Error(text);
    return text;
  },
};

const load = loadFile.parse(JSON.parse(readFileSync(process.env['BENCH_LOAD'] ?? '', 'utf8')));
const { protocol = () => http } = systemNamed(load.system);
const sessions = await Promise.all(
  Array.from({ length: load.connections }, (_, at) =>
    Session.open(load.targets[at % load.targets.length] ?? '', protocol()),
  ),
);
const latencies = createHistogram();
let [errors, bytes] = [0, 0];
/** A caller whose request fails stops. */
const failed = (): void => void (errors += 1);
const startMs = performance.now();
const endMs = startMs + load.seconds * 1000;

async function call(session: Session): Promise<void> {
  for (let sentMs = performance.now(); sentMs < endMs; sentMs = performance.now()) {
    const { body, ...form } = Math.random() * 100 < load.readPercent ? load.get : load.put;
    const filled = fill(load, { ...form, ...(body !== undefined && { body }) }, randomKey(load));
    const { length } = await session.send(filled);
    bytes += length;
    latencies.record(Math.max(1, Math.round((performance.now() - sentMs) * 1000)));
  }
  session.close();
}

await Promise.all(sessions.map((session) => call(session).catch(failed)));
const measured = {
  requests: latencies.count,
  seconds: (performance.now() - startMs) / 1000,
  p50Ms: latencies.percentile(50) / 1000,
  p99Ms: latencies.percentile(99) / 1000,
  ...{ errors, bytes },
};
process.stdout.write(`${JSON.stringify(measured)}\n`);
