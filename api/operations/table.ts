/**
 * The table of operations: every request of the HTTP API. The node's routes, rights and metrics,
 * the OpenAPI document, the gateway and the SDK all follow from it.
 */

import { AUTH_OPERATIONS } from './auth.js';
import { CLUSTER_OPERATIONS } from './cluster.js';
import { HISTORY_OPERATIONS } from './history.js';
import { KEY_OPERATIONS } from './keys.js';
import { LEASE_OPERATIONS } from './leases.js';
import { MANY_KEYS_OPERATIONS } from './many-keys.js';
import { type Json, type OperationSpec, READ, type Retry, json } from './operation.js';
import { QUEUE_OPERATIONS } from './queues.js';

/** In the order of the reference. */
export const OPERATIONS = {
  ...KEY_OPERATIONS,
  ...LEASE_OPERATIONS,
  ...MANY_KEYS_OPERATIONS,
  ...HISTORY_OPERATIONS,
  ...QUEUE_OPERATIONS,
  ...CLUSTER_OPERATIONS,
  ...AUTH_OPERATIONS,
  openapi: {
    ...READ,
    path: '/openapi.json',
    summary: 'This document',
    output: json<object>(),
    rights: 'public',
    node: 'any',
    isServedAtStart: true,
  },
} as const satisfies Record<string, OperationSpec>;

type Table = typeof OPERATIONS;

export type OperationName = keyof Table;

/** The names of the operations whose rows have these columns, such as `{ isOrdered: true }`. */
export type NameWith<Columns> = {
  [Name in OperationName]: Table[Name] extends Columns ? Name : never;
}[OperationName];

type Variables<Path> = Path extends `${string}{${infer Name}}${infer Rest}` ? Name | Variables<Rest> : never;

/** The names of the variable parts of an operation's path. */
export type PathParam<Name extends OperationName> = Variables<Table[Name]['path']>;

/** The names of the parameters of its query. */
export type QueryParam<Name extends OperationName> = Table[Name] extends {
  readonly query: readonly (infer Param extends string)[];
}
  ? Param
  : never;

/** The JSON of its request, and of its answer; `never` if there is none. */
export type Body<Name extends OperationName> = Column<Table[Name], 'body'>;
export type Output<Name extends OperationName> = Column<Table[Name], 'output'>;

type Column<Row, Name extends string> = Row extends Readonly<Record<Name, Json<infer T>>> ? T : never;

export interface NamedOperation extends OperationSpec {
  readonly name: OperationName;
}

/** The rows, to be walked. */
export const OPERATION_LIST: readonly NamedOperation[] = Object.entries(OPERATIONS).map(([name, row]) => ({
  ...row,
  name: name as OperationName,
}));

/** How the request with this body may be retried. */
export function retryFor(
  { retry, isReadOnly }: Pick<OperationSpec, 'retry' | 'isReadOnly'>,
  body: unknown,
): Retry {
  return isReadOnly?.(body) === true ? 'read' : retry;
}
