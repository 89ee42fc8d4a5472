/** The middleware of every request, both with Koa and on the fast path. */

import { randomBytes } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import type { Logger } from 'pino';
import { readCallerTimeout } from '../../api/caller-timeout.js';
import { PROBLEM_TYPE } from '../../api/errors.js';
import { type PathMatch, matchPath } from '../../api/operations/match.js';
import type { RequiredRights } from '../../api/operations/operation.js';
import { PATHS } from '../../api/paths.js';
import { HEADERS } from '../../api/types.js';
import { parseTraceparent, TRACEPARENT } from '../../api/types/trace-context.js';
import type { Config } from '../../configs/config.js';
import type { Authenticator } from '../access/authenticator.js';
import { unrestricted } from '../access/guarded-service.js';
import type { RequestRecorder } from '../metrics/http-metrics.js';
import { ServiceError } from '../../api/service-error.js';
import type { Service } from '../service/service.js';
import { noLeader } from '../service/leadership.js';
import { accessCheck } from '../access/access-check.js';
import type { Permit } from '../access/permit.js';
import { createGoneCheck } from './client-gone.js';
import type { Exchange } from './context.js';
import { crossSiteCheck, listOwnHosts } from './cross-site.js';
import { ClientGone, problemFor, badField, displayName } from './errors.js';
import { measureBody, reserveAnswer } from './memory/charges.js';
import { parseTarget } from './target.js';
import { inSharedTurn, inTurn } from './turns.js';

interface MiddlewareOptions {
  readonly service: Service;
  readonly config: Config;
  readonly logger: Logger;
  /** Without one, everything is allowed. */
  readonly authenticator?: Authenticator;
  readonly metrics?: { readonly request: RequestRecorder };
  /** What every request needs, on a port that does not serve the table of operations. */
  readonly rights?: RequiredRights;
}

/**
 * Runs `route` unless the request is refused first, and answers any failure with a problem
 * document. Resolves with false when the client has disconnected. Never rejects.
 */
export type Middleware = (ctx: Exchange, route: () => Promise<void> | void) => Promise<boolean>;

export function createMiddleware(options: MiddlewareOptions): Middleware {
  const { service, config, logger, authenticator, metrics } = options;
  const crossSite = crossSiteCheck(config.http.cors, listOwnHosts(config));
  const admit = authenticator && accessCheck(service, config, logger, authenticator);
  const requests = unrestricted(service);
  return async (ctx, route) => {
    const { req, state } = ctx;
    const startMs = performance.now();
    const { method = '' } = req;
    let label = 'other';
    state.service = requests;
    state.requestId = requestIdOf(req.headers['x-request-id']);
    // Without this, a proxy may cache the answer (RFC 9111 §4.2.2).
    ctx.set('Cache-Control', 'no-store');
    try {
      state.target = parseTarget(req.url ?? '/');
      state.match = matchPath(state.target.path);
      const otherRoute = state.match === undefined ? findOtherRoute(state.target.path) : undefined;
      label = state.match?.template ?? otherRoute ?? label;
      const rights = options.rights ?? (otherRoute === undefined ? rightsFor(method, state.match) : 'public');
      checkHeaders(req);
      // Any site may link to the console, whose files hold no data and can't be framed.
      if (otherRoute === PATHS.console || !crossSite(ctx)) {
        checkCluster(ctx, service);
        const admitted =
          rights === 'public' ? undefined : admit?.(req, rights, mayWrite(method, state.match));
        const permit = admitted instanceof Promise ? await admitted : admitted;
        const confirmed = permit?.confirmUnlessForKeys();
        if (confirmed !== undefined) await confirmed;
        state.service = permit?.service ?? requests;
        state.principal = permit?.principal;
        state.permit = permit;
        state.isGone = createGoneCheck(ctx, startMs);
        if (permit !== undefined) {
          permit.isGone = state.isGone;
          permit.timeoutMs = readTimeout(req);
          state.inTurn ??= (work) => computeInTurn(permit, work);
        }
        await route();
        permit?.end();
        if (permit !== undefined && method === 'GET') guardAnswer(ctx, permit);
        reserveAnswer(req, measureBody(ctx.body));
      }
    } catch (error) {
      const refusal = state.permit?.end();
      if (error instanceof ClientGone) {
        logger.debug({ requestId: state.requestId }, error.message);
        return false;
      }
      answerError(ctx, refusal ?? error, service, logger);
    }
    setNodeHeaders(ctx, service, state.requestId, state.revision);
    const observe = metrics?.request(METHODS.has(method) ? method : 'other', label);
    const durationMs = performance.now() - startMs;
    observe?.(ctx.status, durationMs / 1000);
    const trace = parseTraceparent(req.headers[TRACEPARENT]);
    if (trace !== undefined) {
      const fields = { requestId: state.requestId, method, route: label, status: ctx.status, durationMs };
      logger.debug({ ...trace, ...fields }, 'answered a traced request');
    }
    return true;
  };
}

function computeInTurn<T>({ admitter }: Permit, work: () => T): T | Promise<T> {
  return admitter?.compute(work, (step) => (admitter.isShared ? inSharedTurn : inTurn)(step)) ?? inTurn(work);
}

function readTimeout({ headers }: Exchange['req']): number {
  const timeoutMs = readCallerTimeout(headers);
  if (timeoutMs !== undefined) return timeoutMs;
  throw badField(HEADERS.timeout, 'must be a whole number of milliseconds');
}

const CLUSTER_HEADER = HEADERS.cluster.toLowerCase();

/** It comes before the credentials, since their refusal would end the client's call for good. */
function checkCluster({ req, state }: Exchange, service: Service): void {
  const meant = req.headers[CLUSTER_HEADER];
  const own = service.clusterId();
  if (meant === undefined || meant === own) return;
  if (own !== undefined) {
    const detail = `this node belongs to the cluster ${own}, not to ${displayName(String(meant))}; check the address`;
    throw new ServiceError('wrong-cluster', detail, { field: HEADERS.cluster });
  }
  // By the time that the body has arrived, the node may serve a cluster.
  if (state.match?.operations.get(req.method ?? '')?.isServedAtStart !== true)
    throw noLeader(service.notReady() ?? 'the node is starting');
}

/**
 * Refuses a read whose client has lost rights while it waited, since the answer may contain later
 * writes. A stream, such as a watch, is cut off as soon as they change.
 */
function guardAnswer({ req: { socket }, body }: Exchange, permit: Permit): void {
  if (body instanceof Readable && 'destroy' in socket) {
    const unsubscribe = permit.onChange(() => socket.destroy());
    body.once('close', unsubscribe);
  } else permit.current();
}

/** `host[:port]` as in RFC 3986; it may be empty. */
const HOST = /^(?:\[[0-9a-z:.%_~-]+\]|[\w.~!$&'()*+,;=%-]*)(?::\d*)?$/i;

/** Headers whose duplicates node:http silently drops. */
const SINGLE = ['Host', 'Authorization', 'Content-Type'];

/** Refuses what node:http accepts against RFC 9110 and RFC 9112. */
function checkHeaders(req: Exchange['req']): void {
  const { host, 'transfer-encoding': coding, 'content-range': range } = req.headers;
  if ('rawHeaders' in req) checkSingle(req);
  if (host !== undefined && !HOST.test(host)) throw badField('Host', 'must be a host with an optional port');
  if (coding !== undefined && coding.trim().toLowerCase() !== 'chunked') {
    const detail = 'chunked is the only transfer coding here; send the body as it is';
    throw new ServiceError('not-implemented', detail, { field: 'Transfer-Encoding' });
  }
  // RFC 9110 §14.5: a partial value would replace the whole one.
  if (range !== undefined && req.method !== 'GET' && req.method !== 'HEAD')
    throw badField('Content-Range', 'is not supported; send the whole value');
}

function checkSingle({ headers, headersDistinct, httpVersion }: IncomingMessage): void {
  if (headers.host === undefined && httpVersion === '1.1') throw badField('Host', 'is missing');
  if (headers['transfer-encoding'] !== undefined && httpVersion === '1.0')
    throw badField('Transfer-Encoding', 'is unknown to HTTP/1.0');
  const repeated = SINGLE.find((name) => (headersDistinct[name.toLowerCase()] ?? []).length > 1);
  if (repeated !== undefined) throw badField(repeated, 'is given more than once');
}

/** Answers with a problem document. */
function answerError(ctx: Exchange, error: unknown, service: Service, logger: Logger): void {
  const { requestId } = ctx.state;
  const { problem, headers } = problemFor(error, requestId, service.leader());
  if (problem.code === 'internal') {
    const { method, url, headers: given } = ctx.req;
    const trace = parseTraceparent(given[TRACEPARENT]);
    logger.error({ err: error, requestId, ...trace, method, url }, 'a request failed unexpectedly');
  }
  ctx.status = problem.status;
  ctx.remove('ETag');
  for (const [name, value] of Object.entries(headers)) ctx.set(name, value);
  ctx.set('Content-Type', PROBLEM_TYPE);
  ctx.body = JSON.stringify(problem);
}

export function setNodeHeaders(
  ctx: Pick<Exchange, 'set'>,
  service: Service,
  requestId: string,
  revision = service.revision(),
): void {
  ctx.set(HEADERS.revision, String(revision));
  ctx.set(HEADERS.requestId, requestId);
  const clusterId = service.clusterId();
  if (clusterId !== undefined) ctx.set(HEADERS.cluster, clusterId);
  const format = service.stateFormat();
  if (format !== undefined) ctx.set(HEADERS.format, String(format));
  const leader = service.leader();
  if (leader !== undefined) ctx.set(HEADERS.leader, `${leader.id} ${leader.http}`);
  const membersIndex = service.membersIndex();
  if (membersIndex !== undefined) ctx.set(HEADERS.members, String(membersIndex));
}

const VALID_ID = /^[\w.:/+=@-]{1,128}$/;
const PROCESS_ID = randomBytes(6).toString('hex');
let requestCount = 0;

/** The client's `X-Request-Id` if it is short and printable, else a new one. */
export function requestIdOf(given?: string | string[]): string {
  if (typeof given === 'string' && VALID_ID.test(given)) return given;
  requestCount += 1;
  return `${PROCESS_ID}-${requestCount.toString(36)}`;
}

/** The labels of request metrics are a bounded set, whatever clients send. */
const METHODS = new Set(['GET', 'HEAD', 'PUT', 'POST', 'DELETE', 'PATCH', 'OPTIONS']);

/**
 * The routes beside the table of operations, which need no credentials: the console has no data,
 * and the handler of `/rpc` authenticates nodes itself.
 */
function findOtherRoute(path: string): string | undefined {
  if (path === PATHS.rpc) return path;
  return path === '/' || `${path}/`.startsWith(`${PATHS.console}/`) ? PATHS.console : undefined;
}

/** A request without an operation can only get 404 or 405, which every user may know. */
function rightsFor(method: string, match: PathMatch | undefined): RequiredRights {
  const rights = match?.operations.get(method)?.rights;
  return rights ?? (match?.operations.get('GET')?.rights === 'public' ? 'public' : 'user');
}

/** A pipeline and a transaction need only the right to read, since they may hold no write. */
function mayWrite(method: string, match: PathMatch | undefined): boolean {
  const { rights, name } = match?.operations.get(method) ?? {};
  return rights === 'write' || name === 'pipeline' || name === 'txn';
}
