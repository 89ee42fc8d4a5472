/** Finds the operation of a request by its method and path. */

import { type NamedOperation, OPERATION_LIST } from './table.js';

export interface PathMatch {
  /** The path as the table has it, such as `/kv/{key}`. */
  readonly template: string;
  /** By method. `HEAD` is answered like `GET`. */
  readonly operations: ReadonlyMap<string, NamedOperation>;
}

/** A probe also answers OPTIONS, which HAProxy's `option httpchk` sends by default. */
export function listMethods({ method, isProbe }: NamedOperation): string[] {
  return isProbe === true ? [method, 'OPTIONS'] : [method];
}

const byTemplate = new Map<string, Map<string, NamedOperation>>();
for (const operation of OPERATION_LIST) {
  if (operation.caseOf !== undefined) continue;
  const operations = byTemplate.get(operation.path) ?? new Map<string, NamedOperation>();
  if (operation.method === 'GET') operations.set('HEAD', operation);
  for (const method of listMethods(operation)) operations.set(method, operation);
  byTemplate.set(operation.path, operations);
}

const FIXED = new Map<string, PathMatch>();
const VARIABLE: (PathMatch & { readonly pattern: RegExp })[] = [];
for (const [template, operations] of byTemplate) {
  const source = template.replace(/\{(\w+)\}/g, (_, name) => (name === 'key' ? '.*' : '[^/]+'));
  if (source === template) FIXED.set(template, { template, operations });
  else VARIABLE.push({ template, operations, pattern: new RegExp(`^${source}$`) });
}

/** Takes the path as it was sent, without the query: `/set/` and `/%73et` are not `/set`. */
export function matchPath(path: string): PathMatch | undefined {
  return FIXED.get(path) ?? VARIABLE.find(({ pattern }) => pattern.test(path));
}

export function findOperation(method: string, path: string): NamedOperation | undefined {
  return matchPath(path)?.operations.get(method);
}
