/** Parses the request target (RFC 9112 §3.2) without `URL`, which would normalise its keys. */

import { PATHS } from '../../api/paths.js';
import { badField } from './errors.js';

/** Path and query as the client sent them, still percent-encoded. */
export interface Target {
  readonly path: string;
  /** What follows the question mark; undefined without one. */
  readonly query: string | undefined;
}

export const NOT_ASCII = 'must contain only ASCII; percent-encode all other characters';

/**
 * Accepts the origin form, the absolute form and `*`. Throws for a fragment and for anything else
 * without a clear path: rights are checked by path, and the router must not see another one.
 */
export function parseTarget(url: string): Target {
  // Later releases of Node.js 20 already refuse these bytes in the parser.
  if (/[\u0080-\uffff]/.test(url)) throw badField('path', NOT_ASCII);
  let text = url;
  if (!text.startsWith('/')) text = text.replace(/^https?:\/\/[^/?#]*/i, '');
  if (text === '' || text.startsWith('?')) text = `/${text}`;
  if (!text.startsWith('/') && text !== '*') throw badField('path', 'must begin with a "/"');
  if (text.includes('#')) throw badField('path', 'must not contain a "#"; escape it as %23');
  const queryAt = text.indexOf('?');
  return queryAt < 0
    ? { path: text, query: undefined }
    : { path: text.slice(0, queryAt), query: text.slice(queryAt + 1) };
}

export function isConsolePath(path: string): boolean {
  return path === '/' || path === PATHS.console || path.startsWith(`${PATHS.console}/`);
}

/** @param field the field to name in the error */
export function percentDecode(text: string, field: string): string {
  if (!text.includes('%')) return text;
  try {
    return decodeURIComponent(text);
  } catch {
    throw badField(field, 'contains a malformed percent escape, or one that is not UTF-8');
  }
}

/** Decodes a query into parameters; `+` is a space. Throws for malformed or repeated ones. */
export function parseParams(query = ''): Readonly<Record<string, string>> {
  const params: Record<string, string> = {};
  for (const part of query.split('&')) {
    if (part === '') continue;
    const equals = part.indexOf('=');
    const name = formDecode(equals < 0 ? part : part.slice(0, equals), 'query');
    if (Object.hasOwn(params, name)) throw badField(name, 'appears more than once');
    // An inherited name, such as `__proto__`.
    if (name in params) throw badField(name, 'is unknown here');
    params[name] = equals < 0 ? '' : formDecode(part.slice(equals + 1), name);
  }
  return params;
}

function formDecode(text: string, field: string): string {
  return percentDecode(text.includes('+') ? text.replaceAll('+', ' ') : text, field);
}
