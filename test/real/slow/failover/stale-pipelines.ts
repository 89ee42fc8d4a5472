/** Loaded into a node with `--import`, it makes the reads of pipelines stale, and no others. */

import { subscribe } from 'node:diagnostics_channel';
import type { IncomingMessage } from 'node:http';

subscribe('http.server.request.start', (message) => {
  const { request } = message as { readonly request: IncomingMessage };
  if (request.url?.startsWith('/pipeline') === true) request.url = '/pipeline?consistency=stale';
});
