/** A route: its description for `/openapi.json`, and its handler. */

import type { z } from 'zod';
import type { ErrorCode } from '../../../api/errors.js';
import { answerJson } from '../answer.js';
import type { Context, Exchange } from '../context.js';
import type { Answer, Operation } from '../schema/openapi.js';
import { object, params, redirect } from '../schema/requests.js';
import { type RouteOptions, isRedirected, queryOf, refuseBody } from './request.js';

export interface Route<Ctx extends Exchange = Context, Query = never> extends Operation {
  /**
   * Returns the JSON for the first status of `answers`, or fills in the context itself. An error
   * that it throws becomes a problem document. Absent: a more general route answers this request.
   */
  readonly answer?: (ctx: Ctx, query: Query, options: RouteOptions) => unknown;
}

/** Errors of everything that needs a leader. */
export const READ_ERRORS: readonly ErrorCode[] = [
  'no-leader',
  'no-quorum',
  'shutting-down',
  'timeout',
  'leadership-lost',
  'overloaded',
];
export const WRITE_ERRORS: readonly ErrorCode[] = [
  ...READ_ERRORS,
  'disk-full',
  'session-expired',
  'session-conflict',
];
const BODY_ERRORS: readonly ErrorCode[] = [
  'too-large',
  'bad-json',
  'unsupported-media-type',
  'request-timeout',
  'not-implemented',
];

interface Details<Ctx extends Exchange, Query extends z.ZodObject> extends Omit<
  Route<Ctx, z.output<Query>>,
  'method' | 'path' | 'summary' | 'query' | 'answers' | 'errors'
> {
  /** Default: no parameters. */
  readonly query?: Query;
  /** A single answer has the status 200. */
  readonly answers: Answer | Operation['answers'];
  /** In addition to the errors of reading a body. */
  readonly errors?: readonly ErrorCode[];
}

export function route<Query extends z.ZodObject = typeof params.none, Ctx extends Exchange = Context>(
  method: Operation['method'],
  path: string,
  summary: string,
  { query, answers, errors = [], ...details }: Details<Ctx, Query>,
): Route<Ctx> {
  const own = typeof answers === 'string' ? { 200: answers } : answers;
  const isRedirecting = details.toLeader === true;
  return {
    method,
    path,
    summary,
    ...details,
    query: isRedirecting ? object({ ...query?.shape, redirect }) : (query ?? params.none),
    answers: isRedirecting ? { ...own, 307: 'RedirectAnswer' } : own,
    errors: details.body === undefined ? errors : [...BODY_ERRORS, ...errors],
  };
}

export function handlerOf<Ctx extends Exchange>(
  { method, query, toLeader, answers, answer }: Route<Ctx>,
  options: RouteOptions,
): (ctx: Ctx) => Promise<void> {
  const status = Number(Object.keys(answers)[0]);
  return async (ctx) => {
    const given = queryOf(ctx, query);
    if (toLeader === true) {
      if (isRedirected(ctx, options, given['redirect'] as boolean | undefined)) return;
      delete given['redirect'];
    }
    if (method === 'delete') refuseBody(ctx);
    const body = await answer?.(ctx, given as never, options);
    if (typeof body === 'object' && body !== null) answerJson(ctx, status, body);
  };
}
