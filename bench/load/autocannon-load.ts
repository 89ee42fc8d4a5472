/** Generates HTTP load with autocannon. */

import autocannon from 'autocannon';
import { nextRequest, printResult, readTask } from './generator.js';

const task = readTask();

const result = await autocannon({
  url: task.targets.map((target) => `http://${target}`),
  connections: task.connections,
  duration: task.seconds,
  timeout: 10,
  // Without resetting the headers, a request without a body would reuse the last Content-Length.
  requests: [{ setupRequest: (request) => ({ ...request, headers: {}, ...nextRequest(task) }) }],
});
const { duration, errors, non2xx, requests, latency, throughput } = result;
printResult({
  requests: requests.total,
  seconds: duration,
  p50Ms: latency.p50,
  p99Ms: latency.p99,
  errors: errors + non2xx,
  bytes: throughput.total,
});
