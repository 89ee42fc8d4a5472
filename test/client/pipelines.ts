/** Helpers for tests of calls that share round trips. */

import { ok, type Step } from './scripted-server.js';

export const PIPELINED = { autoPipeline: true };

export interface Op {
  readonly op: string;
  readonly key: string;
  readonly value?: string;
  readonly session?: string;
}

export const opsOf = ({ body }: { body: unknown }): Op[] => (body as { ops: Op[] }).ops;

/** Answers a pipeline operation by operation. */
export const results =
  (answer: (op: Op) => object): Step =>
  (response, seen, socket) =>
    ok({ results: opsOf(seen).map(answer) })(response, seen, socket);

/** The result of an operation that failed. */
export const opError = (code: string, status: number, rest: object = {}) => ({
  status,
  error: { code, status, detail: code, ...rest },
});
