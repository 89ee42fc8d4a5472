/** Bodies and headers of the HTTP API. Revisions are 64-bit integers as decimal strings. */

export type * from './types/auth.js';
export type * from './types/cluster.js';
export * from './types/keys.js';
export type * from './types/queues.js';

/**
 * Headers of answers. `KV-Leader` is `<id> <host:port>`, absent without a leader. `KV-Members` is
 * the index of the latest committed configuration that the node knows; it increases when the
 * members change. `KV-Session` is a request header: `<clientId>/<seq>/<lowestPendingSeq>`.
 * `KV-Stream` is the id of a stream of watches. `KV-Cluster` is the id of the node's cluster, and
 * in a request that of the cluster which it is meant for. `KV-Format` is the state format, which
 * says what the cluster can do. A node leaves it out until it serves (`served-format.ts`).
 * `KV-Readable` comes with listings and watches, and is equal for all clients that may read the
 * same keys.
 */
export const HEADERS = Object.freeze({
  cluster: 'KV-Cluster',
  format: 'KV-Format',
  revision: 'KV-Revision',
  leader: 'KV-Leader',
  members: 'KV-Members',
  readable: 'KV-Readable',
  requestId: 'KV-Request-Id',
  session: 'KV-Session',
  stream: 'KV-Stream',
  timeout: 'KV-Timeout',
});
