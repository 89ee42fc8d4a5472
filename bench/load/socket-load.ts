/**
 * Generates load over plain sockets, so that systems with different protocols are measured by the
 * same client. Each connection has one request in flight.
 */

import { createHistogram } from 'node:perf_hooks';
import { Connection, type Protocol } from '../systems/connection.js';
import { getSystem } from '../systems/systems.js';
import { nextRequest, printResult, readTask } from './generator.js';

const HEAD_END = '\r\n\r\n';

/** Only for responses with a `Content-Length`, which all of quorumkv's have. */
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

const task = readTask();
const { protocol = () => http } = getSystem(task.system);
const connections = await Promise.all(
  Array.from({ length: task.connections }, (_, at) =>
    Connection.open(task.targets[at % task.targets.length] ?? '', protocol()),
  ),
);
const latencies = createHistogram();
let [errors, bytes] = [0, 0];
/** A connection is not used again after an error. */
const countError = (): void => void (errors += 1);
const startMs = performance.now();
const endMs = startMs + task.seconds * 1000;

async function call(connection: Connection): Promise<void> {
  for (let sentMs = performance.now(); sentMs < endMs; sentMs = performance.now()) {
    const { length } = await connection.send(nextRequest(task));
    bytes += length;
    latencies.record(Math.max(1, Math.round((performance.now() - sentMs) * 1000)));
  }
  connection.close();
}

await Promise.all(connections.map((connection) => call(connection).catch(countError)));
printResult({
  requests: latencies.count,
  seconds: (performance.now() - startMs) / 1000,
  p50Ms: latencies.percentile(50) / 1000,
  p99Ms: latencies.percentile(99) / 1000,
  errors,
  bytes,
});
