/** Metrics of client requests, by route, method and status. */

import { Counter, Histogram, type Registry } from 'prom-client';

/** Seconds: from a cached read to the request timeout. */
export const DURATION_BUCKETS = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

/** Records a request when it has been answered, or its stream has started. */
type RecordResponse = (status: number, seconds: number) => void;

/** Method and route must be from a bounded set. */
export type RequestRecorder = (method: string, route: string) => RecordResponse;

/**
 * Requests with one status since the last scrape. They are counted here, since `Counter.inc` would
 * hash its labels for every request. Measured: 5 % more gets with 64 connections.
 */
interface PendingCount {
  readonly labels: { readonly method: string; readonly route: string; readonly status: string };
  count: number;
}

export function httpMetrics(registry: Registry): RequestRecorder {
  const registers = [registry];
  const pendingCounts: PendingCount[] = [];
  const requests = new Counter({
    name: 'kv_http_requests_total',
    help: 'Requests handled, by route, method and status; a watch is counted when its stream starts',
    labelNames: ['method', 'route', 'status'],
    registers,
    collect() {
      for (const pending of pendingCounts) {
        requests.inc(pending.labels, pending.count);
        pending.count = 0;
      }
    },
  });
  const durations = new Histogram({
    name: 'kv_http_request_duration_seconds',
    help: "Time from receiving a request's headers to its response, or to the start of a watch stream",
    labelNames: ['method', 'route'],
    buckets: DURATION_BUCKETS,
    registers,
  });
  const recorders = new Map<string, RecordResponse>();
  const createRecorder = (method: string, route: string): RecordResponse => {
    const series = durations.labels({ method, route });
    const byStatus = new Map<number, PendingCount>();
    return (status, seconds) => {
      series.observe(seconds);
      let pending = byStatus.get(status);
      if (pending === undefined) {
        pending = { labels: { method, route, status: String(status) }, count: 0 };
        byStatus.set(status, pending);
        pendingCounts.push(pending);
      }
      pending.count += 1;
    };
  };
  return (method, route) => {
    const name = `${method} ${route}`;
    const recorder = recorders.get(name) ?? createRecorder(method, route);
    recorders.set(name, recorder);
    return recorder;
  };
}
