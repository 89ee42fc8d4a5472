/** Asks all endpoints at once, so that their order has no effect on a report. */

import { PATHS } from '../../../api/paths.js';
import type { ClusterStatusResponse } from '../../../api/types.js';
import { messageOf } from '../../../configs/problem.js';
import type { Context } from '../context.js';
import { describeAnswer, getFrom, stringIn } from '../http.js';

/** A healthy node responds at once, so a command waits only this long for a hung endpoint. */
export const PROBE_MS_MAX = 3_000;

export interface EndpointReport {
  readonly http: string;
  readonly clusterId: string | undefined;
  readonly status: ClusterStatusResponse | undefined;
  /** `isSilent`: no node has answered, though a proxy may have. */
  readonly fault: { readonly isSilent: boolean; readonly text: string } | undefined;
}

export function surveyEndpoints(context: Context): Promise<EndpointReport[]> {
  return Promise.all(context.endpoints.map((http) => askEndpoint(context, http)));
}

async function askEndpoint(context: Context, http: string): Promise<EndpointReport> {
  const ask = (path: string) => getFrom(context, http, path, Math.min(context.timeoutMs, PROBE_MS_MAX));
  const [readiness, result] = await Promise.allSettled([ask(PATHS.readyz), ask(PATHS.clusterStatus)]);
  context.signal.throwIfAborted();
  const [ready, answer] = [readiness, result].map((one) =>
    one.status === 'fulfilled' ? one.value : undefined,
  );
  const isStatus = answer?.status === 200 && stringIn(answer.body, 'cluster') !== undefined;
  const status = isStatus ? (answer.body as ClusterStatusResponse) : undefined;
  // The error of another program on that port may have a `reason` too.
  const reason = ready?.status === 503 ? stringIn(ready.body, 'reason') : undefined;
  let fault: EndpointReport['fault'];
  if (reason !== undefined) fault = { isSilent: false, text: `is not ready: ${reason}` };
  else if (answer !== undefined && stringIn(answer.body, 'code') === 'unauthenticated')
    fault = { isSilent: false, text: `rejected the credentials: ${describeAnswer(answer)}` };
  else if (status === undefined && ready?.status !== 200) {
    const text =
      result.status === 'rejected'
        ? `is not responding: ${messageOf(result.reason)}`
        : `did not respond like a quorumkv node: ${describeAnswer(result.value)}`;
    fault = { isSilent: true, text };
  }
  return { http, clusterId: status?.clusterId ?? ready?.clusterId, status, fault };
}

/** Puts the best informed node first: the leader of the cluster that most endpoints are in. */
export function rankEndpoints(reports: readonly EndpointReport[]): EndpointReport[] {
  const criteria: readonly ((report: EndpointReport) => number | boolean)[] = [
    ({ status }) => status !== undefined,
    ({ status }) => (status?.members.length ?? 0) > 0,
    ({ clusterId }) => reports.filter((other) => other.clusterId === clusterId).length,
    ({ fault }) => fault === undefined,
    ({ status }) => status?.term ?? 0,
    ({ status }) => status?.isLeader ?? false,
  ];
  const name = ({ status, http }: EndpointReport): string => `${status?.id ?? ''} ${http}`;
  return reports.toSorted(
    (a, b) =>
      criteria.map((rate) => Number(rate(b)) - Number(rate(a))).find((difference) => difference !== 0) ??
      name(a).localeCompare(name(b), 'en'),
  );
}
