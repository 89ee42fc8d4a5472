/** The OpenAPI 3.1 document, generated from the schemas of requests and the types of answers. */

import { createRequire } from 'node:module';
import { PATHS } from '../../../api/paths.js';
import { z } from 'zod';
import { ERRORS, type ErrorCode } from '../../../api/errors.js';
import type { OperationSpec } from '../../../api/operations/operation.js';
import { HEADERS } from '../../../api/types.js';
import type { AnswerName } from '../../../api/types/answers.js';
import { levelFor } from '../../access/principal.js';
import { keyField, sessionField } from './fields.js';

/** A row of the table of operations, with what the document needs besides. */
export interface DescribedRoute extends Omit<OperationSpec, 'query' | 'body'> {
  readonly details?: string;
  readonly query: z.ZodObject;
  readonly headers: readonly RequestHeader[];
  readonly body: z.ZodObject | undefined;
  /**
   * What may be raw bytes instead of JSON; `both`: the answer has the form of the body. The
   * document lists only the JSON of an `unlisted-answer`, since generated clients lose the type of
   * an answer that has two media types.
   */
  readonly raw?: 'body' | 'answer' | 'unlisted-answer' | 'both';
  /** By status. */
  readonly answers: Readonly<Record<number, Answer>>;
  readonly etag?: true;
  /** Errors in addition to those that any request may have. */
  readonly errors: readonly ErrorCode[];
}

/** `text`, `events` and `bytes` are not JSON; `none` has no body. */
export type Answer = AnswerName | 'text' | 'events' | 'bytes' | 'none' | 'document';

type RequestHeader = 'If-Match' | 'If-None-Match' | 'KV-Session' | 'Last-Event-ID';

type Json = Record<string, unknown>;

/** Errors of any request. */
const COMMON_ERRORS: readonly ErrorCode[] = ['bad-request', 'cross-site', 'wrong-cluster'];

/** Errors that depend on `auth` and `limits.requestsPerSecond`. */
const ACCESS_ERRORS: readonly ErrorCode[] = ['unauthenticated', 'protected-mode', 'rate-limited'];

/** Errors of a request before it reaches its route. */
export function admissionErrors({ rights, path }: DescribedRoute): readonly ErrorCode[] {
  if (rights === 'public') return COMMON_ERRORS;
  // These two are never refused as a whole, only their operations and watches are.
  return rights === 'user' || path === PATHS.pipeline || path === PATHS.changeStream
    ? [...COMMON_ERRORS, ...ACCESS_ERRORS]
    : [...COMMON_ERRORS, ...ACCESS_ERRORS, 'forbidden'];
}

const REQUEST_HEADERS: Record<RequestHeader, string> = {
  'If-Match':
    'Only if the key has one of these revisions, as `"5"` or an ETag; with `*`, only if the key ' + 'exists',
  'If-None-Match':
    'Only if the key has none of these revisions, as `"5"` or an ETag; with `*`, only if the key ' +
    'is missing',
  'KV-Session': String(sessionField.meta()?.description),
  'Last-Event-ID': 'Resume after the event with this id, such as `17.2`',
};

/** The variable parts of paths, by the segment before them. */
const PATH_PARAMETERS: Readonly<Record<string, string>> = {
  kv: "Percent-encoded; slashes don't need encoding",
  leases: 'The id of the lease, in decimal',
  sessions: 'The `clientId` of the session',
  members: 'The id of the node',
  users: 'The name of the user',
  tokens: 'The id of the token',
  roles: 'The name of the role',
};

/** @param version the version of the product */
export function openApiDocument(operations: readonly DescribedRoute[], version: string): Json {
  const paths: Record<string, Json> = {};
  for (const operation of operations) {
    (paths[operation.path] ??= {})[operation.method.toLowerCase()] = describe(operation);
  }
  return {
    openapi: '3.1.0',
    info: {
      title: 'quorumkv',
      version,
      license: { name: 'MIT', identifier: 'MIT' },
      description:
        'A distributed, fault-tolerant key-value store. Any node serves any request. Later releases ' +
        'may add fields to a response, and values to an `x-extensible-enum`.',
    },
    servers: [{ url: '/' }],
    // Either with a token, or without one if the node requires none.
    security: [{ token: [] }, {}],
    paths,
    components: {
      // `scripts/answer-schemas.ts` writes this file during the build.
      schemas: createRequire(import.meta.url)('#answer-schemas') as Json,
      headers: responseHeaders(),
      securitySchemes: {
        token: {
          type: 'http',
          scheme: 'bearer',
          description: "A user's token, or one from auth.clients; needed if the node requires credentials",
        },
      },
    },
  };
}

function jsonSchema(schema: z.ZodType): z.core.JSONSchema.BaseSchema {
  const options = { io: 'input', unrepresentable: 'any', override: markInt64 } as const;
  const { $schema: _, ...rest } = z.toJSONSchema(schema, options);
  return rest;
}

/** Without a format, generators give an integer 32 bits in languages such as Go and Java. */
function markInt64({ jsonSchema: schema }: { readonly jsonSchema: z.core.JSONSchema.BaseSchema }): void {
  const { type, minimum = -Infinity, maximum = Infinity } = schema;
  if (type === 'integer' && (minimum < -(2 ** 31) || maximum >= 2 ** 31)) schema.format = 'int64';
}

function responseHeaders(): Json {
  const text = (description: string): Json => ({ description, schema: { type: 'string' } });
  return {
    [HEADERS.cluster]: text('The cluster id; a request that sends a different id in this header is rejected'),
    [HEADERS.format]: text(
      "The cluster's state format, which determines the features that all nodes support",
    ),
    [HEADERS.revision]: text('The applied index that the response reflects'),
    [HEADERS.leader]: text("The leader's id and HTTP address, if known"),
    [HEADERS.members]: text(
      'The index of the latest committed configuration known to the node; increases when members ' + 'change',
    ),
    [HEADERS.requestId]: text("Identifies the request in the node's log"),
    ETag: text('The revision in double quotes, optionally followed by a hyphen and the representation name'),
    'Retry-After': text('Seconds'),
    'WWW-Authenticate': text('How to authenticate'),
    Location: text("The same request's URL on the leader"),
  };
}

/** The rights that differ for a user from those of a token in the configuration. */
const RIGHTS_TEXT: Partial<Record<DescribedRoute['rights'], string>> = {
  user: 'any valid token',
  'read-all': 'read access to every key',
};

function describe(operation: DescribedRoute): Json {
  const { method, path, summary, details, rights: required } = operation;
  const words = `${method.toLowerCase()} ${path}`.match(/[a-z]+/g) ?? [];
  const needed = required === 'public' ? undefined : levelFor(required);
  const rights = `With authentication enabled, requires ${RIGHTS_TEXT[required] ?? `${needed} rights`}.`;
  return {
    operationId: words.join('-'),
    summary,
    ...(needed === undefined
      ? { security: [] }
      : { description: details === undefined ? rights : `${details} ${rights}` }),
    parameters: parameters(operation),
    ...(operation.body !== undefined && { requestBody: requestBody(operation, operation.body) }),
    responses: responses(operation),
  };
}

function parameters({ path, query, headers }: DescribedRoute): Json[] {
  const named = [...path.matchAll(/(\w+)\/\{(\w+)\}/g)].map(([, segment = '', name]) => ({
    name,
    in: 'path',
    required: true,
    description: PATH_PARAMETERS[segment],
    schema: name === 'key' ? jsonSchema(keyField) : { type: 'string' },
  }));
  const { properties = {}, required = [] } = jsonSchema(query);
  const inQuery = Object.entries(properties).map(([name, schema]) => ({
    name,
    in: 'query',
    required: required.includes(name),
    schema,
  }));
  const inHeaders = headers.map((name) => ({
    name,
    in: 'header',
    required: false,
    description: REQUEST_HEADERS[name],
    schema: { type: 'string' },
  }));
  return [...named, ...inQuery, ...inHeaders];
}

function requestBody({ raw }: DescribedRoute, body: z.ZodObject): Json {
  return {
    required: true,
    content: {
      'application/json': { schema: jsonSchema(body) },
      ...((raw === 'body' || raw === 'both') && { 'application/octet-stream': {} }),
    },
  };
}

function responses(operation: DescribedRoute): Json {
  const result: Record<string, Json> = {};
  for (const [status, answer] of Object.entries(operation.answers)) {
    result[status] = {
      description: DESCRIPTIONS[status] ?? 'Done',
      headers: headersOf([
        ...(operation.etag === true ? ['ETag'] : []),
        ...(status === '307' ? ['Location'] : []),
      ]),
      ...contentOf(answer, status === '200' && (operation.raw === 'answer' || operation.raw === 'both')),
    };
  }
  const codes = [...new Set([...admissionErrors(operation), ...operation.errors])];
  for (const status of new Set(codes.map((code) => ERRORS[code].status))) {
    const group = codes.filter((code) => ERRORS[code].status === status);
    result[status] = problemResponse(group, result[status]);
  }
  result['default'] = problemResponse(['internal'], undefined);
  return result;
}

const DESCRIPTIONS: Readonly<Record<string, string>> = {
  201: 'Created',
  202: 'Still in progress',
  304: 'The key is still at that revision',
  307: 'Redirect to the leader (redirect=true, or http.onFollower: redirect)',
  503: "The node can't serve requests now",
};

const HEADERS_BY_STATUS: Readonly<Record<number, readonly string[]>> = {
  401: ['WWW-Authenticate'],
  429: ['Retry-After'],
  503: ['Retry-After'],
};

/** `own` is a regular answer that has the same status as these errors. */
function problemResponse(codes: readonly ErrorCode[], own: Json | undefined): Json {
  const { status } = ERRORS[codes[0] ?? 'internal'];
  const ownContent = typeof own?.['content'] === 'object' ? own['content'] : {};
  return {
    description: codes.map((code) => `${code}: ${ERRORS[code].title}`).join('; '),
    headers: headersOf(HEADERS_BY_STATUS[status] ?? []),
    content: { ...ownContent, 'application/problem+json': { schema: reference('Problem') } },
  };
}

function headersOf(names: readonly string[]): Json {
  return Object.fromEntries(
    [
      HEADERS.cluster,
      HEADERS.format,
      HEADERS.revision,
      HEADERS.leader,
      HEADERS.members,
      HEADERS.requestId,
      ...names,
    ].map((name) => [name, { $ref: `#/components/headers/${name}` }]),
  );
}

function reference(name: string): Json {
  return { $ref: `#/components/schemas/${name}` };
}

/** The content of the answers that have no JSON schema. */
const CONTENT: Readonly<Record<string, Json>> = {
  none: {},
  text: { content: { 'text/plain': { schema: { type: 'string' } } } },
  events: { content: { 'text/event-stream': { schema: { type: 'string' } } } },
  bytes: { content: { 'application/octet-stream': {} } },
  document: { content: { 'application/json': { schema: { type: 'object' } } } },
};

function contentOf(answer: string, raw: boolean): Json {
  const json = { 'application/json': { schema: reference(answer) } };
  return CONTENT[answer] ?? { content: { ...json, ...(raw && { 'application/octet-stream': {} }) } };
}
