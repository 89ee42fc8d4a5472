/** The gateway's own Prometheus metrics. */

import { Counter, Gauge, Histogram, Registry } from 'prom-client';

export type GatewayMetrics = ReturnType<typeof createMetrics>;

const METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'POST', 'PUT', 'DELETE', 'PATCH', 'OPTIONS']);
const BUCKETS_SECONDS = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

export function createMetrics() {
  const register = new Registry();
  const registers = [register];
  const inFlight = new Gauge({
    name: 'quorumkv_gateway_requests_in_flight',
    help: 'Pending requests, including watches.',
    registers,
  });
  const duration = new Histogram({
    name: 'quorumkv_gateway_request_duration_seconds',
    help: "Time from receiving a request's headers to the end of its response.",
    labelNames: ['method', 'status'],
    buckets: BUCKETS_SECONDS,
    registers,
  });
  const retries = new Counter({
    name: 'quorumkv_gateway_retries_total',
    help: 'Failed attempts that were retried, by node and error code.',
    labelNames: ['node', 'code'],
    registers,
  });
  return {
    contentType: register.contentType,
    text: () => register.metrics(),
    /** Starts timing a request; call the returned function once the response has been sent. */
    begin(method: string): (status: number) => void {
      const startMs = performance.now();
      inFlight.inc();
      return (status) => {
        inFlight.dec();
        const labels = { method: METHODS.has(method) ? method : 'other', status: String(status) };
        duration.observe(labels, (performance.now() - startMs) / 1000);
      };
    },
    onRetry: (node: string, code: string) => retries.inc({ node, code }),
  };
}
