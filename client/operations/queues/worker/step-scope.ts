/** Tells whether the function of a step has made a call. On the web, only up to its first await. */

import { createAsyncContext } from '../../../platform.js';

interface Scope {
  readonly owner: object;
  /** Undefined once its function has returned. */
  name: string | undefined;
}

const context = createAsyncContext<Scope>();
let openCount = 0;
let onStack: Scope | undefined;

export async function runInStep(owner: object, name: string, body: () => unknown): Promise<unknown> {
  const scope: Scope = { owner, name };
  openCount += 1;
  try {
    return await enter(scope, body);
  } finally {
    scope.name = undefined;
    openCount -= 1;
    // Before Node.js 24, an enabled context slows down every promise of the process.
    if (openCount === 0) context?.disable();
  }
}

function enter(scope: Scope, body: () => unknown): unknown {
  onStack = scope;
  try {
    return context === undefined ? body() : context.run(scope, body);
  } finally {
    onStack = undefined;
  }
}

export function findEnclosingStep(owner: object): string | undefined {
  const scope = onStack ?? context?.getStore();
  return scope?.owner === owner ? scope.name : undefined;
}
