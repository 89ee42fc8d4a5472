/** The reference of the HTTP API, from its OpenAPI document. */

import { isDeepStrictEqual } from 'node:util';
import { ERRORS, type ErrorCode } from '../../api/errors.js';
import { READ_ERRORS } from '../../api/operations/operation.js';
import { ROUTES } from '../../server/http/routes/index.js';
import { BODY_ERRORS, type Route } from '../../server/http/routes/route.js';
import { FieldTables } from './field-tables.js';
import { checkLimitTargets, limitsOf } from './limits.js';
import { blocks, code, link, page, sentence, table, type Block } from './markdown.js';
import { describeSchema, typeOf, type Schema } from './schemas.js';

/** The parts of an operation of OpenAPI that the page shows. */
interface Described {
  readonly description?: string;
  readonly parameters: readonly (Schema & { name: string; in: string; schema: Schema })[];
  readonly requestBody?: { readonly content: Readonly<Record<string, { readonly schema?: Schema }>> };
}

export interface OpenApiDocument {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Described>>>>;
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> };
}

const OTHER_ANSWERS: Readonly<Record<string, string>> = {
  text: 'text',
  events: 'server-sent events',
  bytes: 'raw bytes',
  none: 'no body',
  document: 'the OpenAPI document',
};

/** A route that has all errors of a group names the group instead. */
const ERROR_GROUPS: Readonly<Record<string, readonly ErrorCode[]>> = {
  'body errors': BODY_ERRORS,
  'cluster errors': READ_ERRORS,
};

const PARAMETER_COLUMNS = ['Parameter', 'In', 'Type', 'Description'];
/** An optional parameter that this many routes share is described once. */
const COMMON_ROUTES_MIN = 4;

/** The cells of a parameter's row. */
type Parameter = readonly [name: string, ...rest: string[]];

export function httpPage({ paths, components }: OpenApiDocument): string {
  checkLimitTargets('routes', ROUTES.map(routeName));
  const routes = new Map(ROUTES.map((route) => [route, paths[route.path]?.[route.method.toLowerCase()]]));
  const common = findCommonParameters([...routes.values()].flatMap(listParameters));
  const bodies = new FieldTables(
    [...routes].map(([route, described]) => [
      headingOf(route),
      described?.requestBody?.content['application/json']?.schema ?? {},
    ]),
  );
  const answers = new FieldTables(
    Object.entries(components.schemas).map(([name, schema]) => [code(name), schema]),
  );
  return page(
    'Routes of the HTTP API',
    'api/operations/, server/http/routes/ and server/http/schema/',
    '[HTTP API](../applications/http-api.md) explains the API with examples. ' +
      '[openapi.json](../openapi.json) has the content of this page for programs. ' +
      `A name that ends with \`?\` is optional. After the routes come the ${link('Error codes')} ` +
      `and the ${link('Bodies of answers')}.`,
    table(
      ['Route', 'Description'],
      ROUTES.map((operation) => [link(headingOf(operation)), sentence(operation.summary)]),
    ),
    '## Common parameters',
    'Each route says which of these it takes.',
    table(PARAMETER_COLUMNS, [...common.values()]),
    '## Common errors',
    'Any request may fail with `bad-request`, `cross-site` or `wrong-cluster`. One that needs credentials may also ' +
      'fail with `unauthenticated`, `forbidden` or `rate-limited`. Each route lists its other errors, or these groups of them:',
    Object.entries(ERROR_GROUPS)
      .map(([group, errors]) => `- The **${group}** are ${errors.map(code).join(', ')}.`)
      .join('\n'),
    ...[...routes].map(([route, described]) => describeRoute(route, described, common, bodies)),
    '## Error codes',
    `An error has the body ${link('`Problem`')}. ` +
      'The outcome `not-applied` means that nothing was changed. `unknown` means that a write may have been applied.',
    table(
      ['Code', 'Status', 'Meaning', 'May succeed later', 'Outcome'],
      Object.entries(ERRORS)
        .sort(([, a], [, b]) => a.status - b.status)
        .map(([name, { status, title, retryable, outcome }]) => [
          ...[code(name), String(status), sentence(title)],
          ...[retryable ? 'yes' : 'no', code(outcome)],
        ]),
    ),
    '## Bodies of answers',
    ...Object.keys(components.schemas)
      .map(code)
      .map((heading) =>
        blocks(`### ${heading}`, answers.describe(heading), answers.describeOperations(heading)),
      ),
  );
}

function routeName({ method, path }: Route): string {
  return `${method} ${path}`;
}

function headingOf(operation: Route): string {
  return code(routeName(operation));
}

function listParameters(described: Described | undefined): Parameter[] {
  return (described?.parameters ?? []).map((parameter) => [
    code(`${parameter.name}${parameter.required ? '' : '?'}`),
    parameter.in,
    typeOf(parameter.schema),
    blocks(sentence(parameter.description ?? ''), describeSchema(parameter.schema)),
  ]);
}

/** The result has one meaning for each name. A route with another meaning keeps its own row. */
function findCommonParameters(all: readonly Parameter[]): ReadonlyMap<string, Parameter> {
  const isCommon = (row: Parameter): boolean =>
    row[0].includes('?') && all.filter((other) => isDeepStrictEqual(other, row)).length >= COMMON_ROUTES_MIN;
  return new Map(all.filter(isCommon).map((row) => [row[0], row]));
}

function describeRoute(
  route: Route,
  described: Described | undefined,
  common: ReadonlyMap<string, Parameter>,
  bodies: FieldTables,
): string {
  const heading = headingOf(route);
  const parameters = listParameters(described);
  const shared = parameters.filter((row) => isDeepStrictEqual(row, common.get(row[0])));
  const answers = Object.entries(route.answers).map(
    ([status, name]) => `${status} with ${OTHER_ANSWERS[name] ?? link(code(name))}`,
  );
  return blocks(
    `## ${heading}`,
    `${sentence(route.summary)} ${sentence(described?.description ?? 'It needs no credentials')}`,
    table(
      PARAMETER_COLUMNS,
      parameters.filter((row) => !shared.includes(row)),
    ),
    shared.length === 0
      ? undefined
      : `${link('Common parameters')}: ${shared.map(([name]) => name).join(', ')}.`,
    bodies.describe(heading, 'Field of the body'),
    `The answer is ${answers.join(', or ')}.`,
    describeErrors(route),
    limitsOf('routes', routeName(route)),
    bodies.describeOperations(heading),
  );
}

function describeErrors(route: Route): Block {
  const errors = new Set(route.errors);
  const groups = Object.entries(ERROR_GROUPS).filter(([, group]) => group.every((one) => errors.has(one)));
  const grouped = groups.flatMap(([, group]) => group);
  const names = [
    ...groups.map(([name]) => `[${name}](#common-errors)`),
    ...[...errors].filter((one) => !grouped.includes(one)).map(code),
  ];
  return names.length === 0 ? undefined : `It may fail with ${names.join(', ')}.`;
}
