/**
 * For HEALTHCHECK: checks that the node or gateway in this container is alive. Set HEALTH_URL for
 * another port, or for https.
 */

import { hostname } from 'node:os';

// A node that only listens on the container's host name does not answer on localhost.
const urls = process.env.HEALTH_URL
  ? [process.env.HEALTH_URL]
  : ['127.0.0.1', hostname()].map((host) => `http://${host}:8080/livez`);
const answers = await Promise.allSettled(
  urls.map((url) => fetch(url, { signal: AbortSignal.timeout(3000) })),
);
process.exitCode = answers.some(({ value }) => value?.ok === true) ? 0 : 1;
