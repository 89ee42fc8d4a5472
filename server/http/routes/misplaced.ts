/** Tells a client where a field belongs that it has sent in another part of its request. */

import { z } from 'zod';
import { ServiceError } from '../../../api/service-error.js';
import { HEADERS } from '../../../api/types.js';
import { hasBody } from '../body.js';
import type { Context } from '../context.js';
import { badField } from '../errors.js';
import type { DescribedRoute } from '../schema/openapi.js';
import { UnknownField } from '../schema/validate.js';
import { parseParams } from '../target.js';

/** The fields that some routes take only as a header, with its name and the form of its value. */
const AS_HEADER: ReadonlyMap<string, readonly [name: string, value: string]> = new Map([
  ['ifRevision', ['If-Match', '"REVISION"']],
  ['ifExists', ['If-Match', '*']],
  ['ifAbsent', ['If-None-Match', '*']],
  ['session', [HEADERS.session, '<clientId>/<seq>/<lowestPendingSeq>']],
] as const);

const RAW_ADVICE = 'is unknown here; to get the bare value, send the header Accept: application/octet-stream';

/** Returns a more helpful error for a misplaced field, and any other error as it is. */
export function explainMisplaced(error: unknown, route: DescribedRoute, { req, state }: Context): unknown {
  if (error instanceof UnknownField) {
    // Consul returns the bare value for `?raw`.
    const answersBytes = route.raw === 'answer' || route.raw === 'unlisted-answer';
    if (error.field === 'raw' && answersBytes) return badField('raw', RAW_ADVICE);
    const isInQuery = Object.hasOwn(parseParams(state.target.query), error.field);
    const place = findPlace(error.field, route, isInQuery);
    return place === undefined ? error : badField(error.field, `belongs ${place}`);
  }
  if (!(error instanceof ServiceError) || error.code !== 'bad-request') return error;
  const { field = '' } = error.details;
  if (route.body !== undefined || !hasBody(req) || !Object.hasOwn(route.query.shape, field)) return error;
  const hint = `this route does not read a body, so pass it ${describeQuery(route, field)}`;
  return new ServiceError('bad-request', `${error.message}; ${hint}`, { field });
}

function findPlace(field: string, route: DescribedRoute, isInQuery: boolean): string | undefined {
  const { path, query, body, headers } = route;
  if (path.includes(`{${field}}`)) return `in the path, as in ${path}`;
  if (Object.hasOwn(query.shape, field)) return describeQuery(route, field);
  // The body of a transaction has two forms, and each refuses the fields of the other.
  if (hasField(body, field)) return isInQuery ? `in the JSON body, as in {"${field}": …}` : undefined;
  const [header, value] = AS_HEADER.get(field) ?? [];
  if (headers.some((name) => name === header)) return `in a header, as in ${header}: ${value}`;
  const parts = Object.keys(body?.shape ?? {}).filter((name) => hasField(body?.shape[name], field));
  return parts.length === 0 ? undefined : `within ${parts.join(' or ')} in the JSON body`;
}

function describeQuery({ path }: DescribedRoute, field: string): string {
  return `in the query, as in ${path}?${field}=…`;
}

/** Whether the schema is an object with this field, or a list of such objects. */
function hasField(schema: unknown, field: string): boolean {
  if (schema instanceof z.ZodObject) return Object.hasOwn(schema.shape, field);
  if (schema instanceof z.ZodUnion) return schema.options.some((option) => hasField(option, field));
  const isWrapper =
    schema instanceof z.ZodArray || schema instanceof z.ZodOptional || schema instanceof z.ZodNullable;
  return isWrapper && hasField(schema.unwrap(), field);
}
