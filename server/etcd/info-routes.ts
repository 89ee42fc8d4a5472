/** The `GET` routes of `etcd.addr`, with the parameters and answers that etcd has. */

import { ERRORS } from '../../api/errors.js';
import { OPERATIONS } from '../../api/operations/table.js';
import { messageOf } from '../../configs/problem.js';
import { ETCD_CLUSTER_VERSION, ETCD_VERSION } from '../../api/etcd/version.js';
import type { AuthRequest } from '../access/authenticator.js';
import { unrestricted } from '../access/guarded-service.js';
import type { AccessCheck } from '../access/access-check.js';
import type { MetricsEndpoint } from '../metrics/metrics.js';
import { ServiceError } from '../../api/service-error.js';
import type { Service } from '../service/service.js';
import { isLearner } from './cluster.js';
import type { InfoRoute } from './protocol/gateway/gateway.js';

type InfoAnswer = Awaited<ReturnType<InfoRoute>>;

const TEXT = 'text/plain; charset=utf-8';
const JSON_TYPE = 'application/json';

export function infoRoutes(
  service: Service,
  metrics: MetricsEndpoint,
  admit: AccessCheck,
): ReadonlyMap<string, InfoRoute> {
  // Clients choose their protocol by it.
  const version = JSON.stringify({
    etcdserver: ETCD_VERSION,
    etcdcluster: ETCD_CLUSTER_VERSION,
    storage: ETCD_CLUSTER_VERSION,
  });
  return new Map<string, InfoRoute>([
    ['/version', () => Promise.resolve({ status: 200, type: JSON_TYPE, body: version })],
    ['/metrics', (_query, request) => answerMetrics(metrics, admit, request)],
    ...probeRoutes(service),
  ]);
}

/** Needs the same rights as on `httpAddr`. */
async function answerMetrics(
  metrics: MetricsEndpoint,
  admit: AccessCheck,
  request: AuthRequest,
): Promise<InfoAnswer> {
  try {
    const permit = await admit(request, OPERATIONS.metrics.rights);
    await permit.confirm();
    return { status: 200, type: metrics.contentType, body: await metrics.text(permit.principal) };
  } catch (error) {
    const status = error instanceof ServiceError ? ERRORS[error.code].status : 500;
    return { status, type: TEXT, body: `${messageOf(error)}\n` };
  }
}

/** Resolves with what is wrong, if anything. */
type Check = () => Promise<string | undefined>;

function probeRoutes(service: Service): readonly (readonly [string, InfoRoute])[] {
  const read = (consistency: 'stale' | 'linearizable') =>
    unrestricted(service)
      .read([], consistency)
      .then(() => undefined, messageOf);
  // A leader that has lost its majority only notices after a while; a read notices at once.
  const hasQuorum: Check = async () => service.notReady() ?? read('linearizable');
  const isVoter: Check = () => Promise.resolve(isLearner(service) ? 'this node is not a voter' : undefined);
  return [
    ['/health', (query) => answerHealth(service, hasQuorum, query)],
    // A restart would not help a node that is still recovering or catching up.
    ...checkRoutes('/livez', {}),
    ...checkRoutes('/readyz', {
      serializable_read: () => read('stale'),
      linearizable_read: hasQuorum,
      non_learner: isVoter,
    }),
  ];
}

async function answerHealth(service: Service, hasQuorum: Check, query: URLSearchParams): Promise<InfoAnswer> {
  const answer = (reason = ''): InfoAnswer => ({
    status: reason === '' ? 200 : 503,
    type: JSON_TYPE,
    body: JSON.stringify({ health: String(reason === ''), reason }),
  });
  const { space, leader } = service.status();
  if (space.shortOf !== null && !query.getAll('exclude').includes('NOSPACE')) return answer('ALARM NOSPACE');
  if (query.get('serializable') === 'true') return answer();
  return answer(leader === null ? 'RAFT NO LEADER' : await hasQuorum());
}

/** The route for all checks that are not excluded, and one below it for each. */
function checkRoutes(
  path: string,
  checks: Readonly<Record<string, Check>>,
): (readonly [string, InfoRoute])[] {
  const route =
    (chosen: readonly (readonly [string, Check])[]): InfoRoute =>
    async (query) => {
      const included = chosen.filter(([name]) => !query.getAll('exclude').includes(name));
      const problems = await Promise.all(included.map(([, check]) => check()));
      const report = included
        .map(([name], at) =>
          problems[at] === undefined ? `[+]${name} ok\n` : `[-]${name} failed: ${problems[at]}\n`,
        )
        .join('');
      if (problems.some((problem) => problem !== undefined)) return { status: 503, type: TEXT, body: report };
      return { status: 200, type: TEXT, body: `${query.has('verbose') ? report : ''}ok\n` };
    };
  const all = Object.entries(checks);
  return [[path, route(all)], ...all.map((check) => [`${path}/${check[0]}`, route([check])] as const)];
}
