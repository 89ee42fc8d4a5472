/** Parses the target of a request, and refuses malformed HTTP that node:http lets pass. */

import type { IncomingMessage } from 'node:http';
import { ServiceError } from '../../../api/service-error.js';
import type { Context } from '../context.js';
import { badField } from '../errors.js';
import { parseTarget } from '../target.js';

export function checkSyntax({ req, state }: Context): void {
  const { path, query } = (state.target = parseTarget(req.url ?? '/'));
  // The router parses the URL again, and would normalise the absolute form.
  if (req.url?.startsWith('/') !== true) req.url = query === undefined ? path : `${path}?${query}`;
  checkHeaders(req);
}

/** `host[:port]` as in RFC 3986; it may be empty. */
const HOST = /^(?:\[[0-9a-z:.%_~-]+\]|[\w.~!$&'()*+,;=%-]*)(?::\d*)?$/i;

/** Headers whose duplicates node:http silently drops. */
const SINGLE = ['Host', 'Authorization', 'Content-Type'];

/** Refuses what node:http accepts against RFC 9110 and RFC 9112. */
function checkHeaders(req: IncomingMessage): void {
  const { host, 'transfer-encoding': coding, 'content-range': range } = req.headers;
  checkSingle(req);
  if (host !== undefined && !HOST.test(host)) throw badField('Host', 'must be a host with an optional port');
  if (coding !== undefined && coding.trim().toLowerCase() !== 'chunked') {
    const detail =
      'chunked is the only supported transfer encoding; send the body without any other encoding';
    throw new ServiceError('not-implemented', detail, { field: 'Transfer-Encoding' });
  }
  // RFC 9110 §14.5: a partial value would replace the whole one.
  if (range !== undefined && req.method !== 'GET' && req.method !== 'HEAD')
    throw badField('Content-Range', 'is not supported; send the whole value');
}

function checkSingle(req: IncomingMessage): void {
  const { headers, rawHeaders, httpVersion } = req;
  if (headers.host === undefined && httpVersion === '1.1') throw badField('Host', 'is missing');
  if (headers['transfer-encoding'] !== undefined && httpVersion === '1.0')
    throw badField('Transfer-Encoding', 'is not supported in HTTP/1.0');
  // `headersDistinct` is built on demand, and is needed only if some name is repeated.
  if (2 * Object.keys(headers).length >= rawHeaders.length) return;
  const repeated = SINGLE.find((name) => (req.headersDistinct[name.toLowerCase()] ?? []).length > 1);
  if (repeated !== undefined) throw badField(repeated, 'appears more than once');
}
