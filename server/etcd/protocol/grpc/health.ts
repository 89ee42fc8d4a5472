/** gRPC's health service (github.com/grpc/grpc, doc/health-checking.md), for probes and proxies. */

import { once } from 'node:events';
import { ENUMS } from '../../../../api/etcd/messages.js';
import type { Handlers } from '../methods.js';
import { EtcdError } from '../status.js';

const { SERVING, SERVICE_UNKNOWN } = ENUMS.ServingStatus;

/** As in etcd, only the whole server has a status, which is `SERVING` even without a leader. */
export const grpcHealthHandlers: Handlers = {
  'grpc.health.v1.Health/Check'({ service }) {
    if (service !== '') throw new EtcdError('NOT_FOUND', 'unknown service');
    return { status: SERVING };
  },
  async 'grpc.health.v1.Health/Watch'(requests, send, { signal }) {
    for await (const { service } of requests)
      await send({ status: service === '' ? SERVING : SERVICE_UNKNOWN });
    if (!signal.aborted) await once(signal, 'abort');
  },
};
