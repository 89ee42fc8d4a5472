/** What a response says about its sender: whether that is a node, and of which cluster. */

import { HEADERS } from '../../api/types.js';
import type { CallResponse } from '../transport/response.js';
import type { ResponseHeaders } from '../transport/transport.js';

export interface NodeFacts {
  /** The id of its cluster; undefined if it has none yet, or does not say. */
  readonly id: string | undefined;
  /** The node would report its cluster only with other credentials. */
  readonly isWithheld?: boolean;
}

const CLUSTER = HEADERS.cluster.toLowerCase();
const REVISION = HEADERS.revision.toLowerCase();
const REQUEST_ID = HEADERS.requestId.toLowerCase();

/** What proxies answer while they have no route to the nodes, besides 5xx. */
const NO_ROUTE_STATUSES = [301, 302, 303, 404, 405, 408, 410, 421];

export function isFromNode(headers: ResponseHeaders): boolean {
  return (headers[CLUSTER] ?? headers[REVISION]) !== undefined;
}

/** For a response that is not from a node. A gateway's own ones have the id of the request. */
export function isProxyPage(response: { status: number; headers: ResponseHeaders }): boolean {
  const { status, headers } = response;
  const isPage = status === 200 && String(headers['content-type']).startsWith('text/html');
  return headers[REQUEST_ID] === undefined && (isPage || NO_ROUTE_STATUSES.includes(status));
}

export function readFacts(headers: ResponseHeaders): NodeFacts {
  const id = headers[CLUSTER];
  return { id: typeof id === 'string' ? id : undefined };
}

export function readStatusFacts(response: CallResponse): NodeFacts {
  if ('failure' in response)
    return { id: undefined, isWithheld: response.failure.code === 'unauthenticated' };
  const { clusterId } = response.body;
  return { id: typeof clusterId === 'string' && clusterId !== '' ? clusterId : undefined };
}
