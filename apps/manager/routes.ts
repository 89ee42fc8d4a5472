/** The routes that the manager serves itself. All others, even the console, are forwarded. */

import { EVENTS_LIMIT, EVENTS_LIMIT_MAX } from '../../api/limits.js';
import { PATHS } from '../../api/paths.js';
import type { MemberStatus } from '../../api/types.js';
import { explainRefusal } from '../../configs/protected-mode.js';
import { type Reply, problem } from '../gateway/forward.js';
import { type LocalRoutes, textReply } from '../gateway/listener.js';
import { EventDatabaseError } from './event-database.js';
import { type EventQuery, type EventStore, recordOf } from './event-store.js';
import type { LogTail } from './log-tail.js';
import type { EventCollector } from './event-collector.js';

interface Sources {
  readonly collector: EventCollector;
  readonly store: EventStore;
  readonly log: LogTail;
}

export function managerRoutes(sources: Sources): LocalRoutes {
  const { collector } = sources;
  return async ({ pathname, searchParams }, request, objection) => {
    const handler = request.method === 'GET' ? findHandler(pathname, searchParams, sources) : undefined;
    if (handler === undefined) return undefined;
    const isAllowed = await collector.isAuthorized(request.headers.authorization, objection);
    if (isAllowed === true) return answer(handler);
    if (isAllowed === 'protected' && objection !== undefined)
      return problem('protected-mode', explainRefusal({ objection, by: 'gateway' }));
    if (isAllowed === undefined)
      return json(503, {
        code: 'unavailable',
        detail: "no node is available to check the credentials; use the manager's own token (KV_TOKEN)",
      });
    const detail = 'the nodes rejected these credentials';
    return json(401, { code: 'unauthenticated', detail }, { 'www-authenticate': 'Bearer' });
  };
}

function answer(handler: Handler): Reply {
  try {
    return json(...handler());
  } catch (error) {
    if (!(error instanceof EventDatabaseError)) throw error;
    return json(503, { code: 'unavailable', detail: error.message });
  }
}

function json(status: number, body: object, headers = {}): Reply {
  return textReply(status, 'application/json', JSON.stringify(body), headers);
}

type Handler = () => readonly [status: number, body: object];

function findHandler(
  pathname: string,
  params: URLSearchParams,
  { collector, store, log }: Sources,
): Handler | undefined {
  const members = (): readonly object[] =>
    (collector.status?.members ?? []).map((member) => nodeOf(member, collector));
  if (pathname === PATHS.status)
    return () => {
      const { status, isCurrent, warning } = collector;
      const leader = isCurrent ? (status?.leaderId ?? null) : null;
      const detail = warning ?? (isCurrent ? undefined : 'no node is responding');
      return [isCurrent ? 200 : 503, { leader, term: status?.term ?? null, nodes: members(), detail }];
    };
  if (pathname === '/nodes') return () => [200, members()];
  if (pathname.startsWith('/nodes/'))
    return () => {
      const id = pathname.slice('/nodes/'.length);
      const found = collector.status?.members.find((member) => member.id === id);
      return found === undefined
        ? [404, { code: 'no-such-node', detail: `${id} is not a member; GET /nodes lists them` }]
        : [200, nodeOf(found, collector)];
    };
  const withQuery = (body: (query: EventQuery) => object): Handler => {
    const query = parseQuery(params);
    const detail =
      `limit must be a number from 1 to ${EVENTS_LIMIT_MAX}, and since must be a time such as ` +
      '2026-01-31T12:00:00Z';
    return () => (query === undefined ? [400, { code: 'bad-request', detail }] : [200, body(query)]);
  };
  if (pathname === PATHS.events) return withQuery((query) => store.find(query).map(recordOf));
  if (pathname === PATHS.clusterEvents)
    return withQuery((query) => ({
      events: store.find(query),
      ...(collector.unreachable.length > 0 && { unreachable: collector.unreachable }),
      ...(collector.warning !== undefined && { warning: collector.warning }),
    }));
  if (pathname === PATHS.log) return withQuery(({ limit }) => ({ lines: log.last(limit) }));
  if (pathname === '/events/stats') return () => [200, store.stats()];
  return undefined;
}

function nodeOf(member: MemberStatus, collector: EventCollector): object {
  const { id, http, rpc, raft, role, voter, matchIndex, lagEntries, version } = member;
  const addresses = { httpAddr: http, rpcAddr: rpc, raftAddr: raft };
  const answers = collector.isReachable(member);
  return { id, ...addresses, role, voter, matchIndex, lagEntries, version, answers };
}

/** Undefined if `limit` or `since` is not valid. */
function parseQuery(params: URLSearchParams): EventQuery | undefined {
  const limit = Number(params.get('limit') ?? EVENTS_LIMIT);
  if (!Number.isInteger(limit) || limit < 1 || limit > EVENTS_LIMIT_MAX) return undefined;
  const heartbeats = params.get('heartbeats');
  const since = params.get('since');
  if (since !== null && Number.isNaN(Date.parse(since))) return undefined;
  return {
    limit,
    type: params.get('type') ?? undefined,
    since: since === null ? '' : new Date(since).toISOString(),
    heartbeats: heartbeats !== null && heartbeats.toLowerCase() !== 'false',
    calls: params.get('calls')?.toLowerCase() !== 'false',
  };
}
