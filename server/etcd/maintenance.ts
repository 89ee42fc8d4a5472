/** The `Maintenance` service: status, alarms, hashes and snapshots. */

import { createHash } from 'node:crypto';
import { trailerOf } from '../../snapshot/trailer.js';
import type { EtcdMetrics } from '../metrics/etcd-metrics.js';
import type { Service } from '../service/service.js';
import { numericId } from '../../api/etcd/numeric-id.js';
import { isLearner, membersOf } from './cluster.js';
import { hashHandlers } from './hash.js';
import { ENUMS } from '../../api/etcd/messages.js';
import { ETCD_CLUSTER_VERSION, ETCD_VERSION } from '../../api/etcd/version.js';
import type { Handlers } from './protocol/methods.js';
import { EtcdError } from './protocol/status.js';

const SHA256_BYTES = 32;

export function maintenanceHandlers(service: Service, metrics: Pick<EtcdMetrics, 'space'>): Handlers {
  return {
    ...hashHandlers(service),
    async 'etcdserverpb.Maintenance/Alarm'({ action }) {
      const full = (await membersOf(service)).filter(({ shortOf }) => shortOf !== null);
      if (action === ENUMS.AlarmAction.GET || (action === ENUMS.AlarmAction.DEACTIVATE && full.length === 0))
        return {
          alarms: full.map(({ id }) => ({ memberID: numericId(id), alarm: ENUMS.AlarmType.NOSPACE })),
        };
      throw new EtcdError(
        'FAILED_PRECONDITION',
        'quorumkv: alarms clear automatically once there is space for more data',
      );
    },
    'etcdserverpb.Maintenance/Status'() {
      const { leader, lastApplied, commitIndex, term, id, space } = service.status();
      const { usedBytes = 0, maxBytes = 0 } = metrics.space() ?? {};
      return {
        version: ETCD_VERSION,
        storageVersion: ETCD_CLUSTER_VERSION,
        downgradeInfo: { enabled: false },
        dbSize: usedBytes,
        dbSizeInUse: usedBytes,
        dbSizeQuota: maxBytes,
        leader: leader === null ? 0 : numericId(leader.id),
        raftTerm: term,
        raftIndex: commitIndex,
        raftAppliedIndex: lastApplied,
        errors: [
          ...(leader === null ? ['etcdserver: no leader'] : []),
          ...(space.shortOf === null ? [] : [`memberID:${numericId(id)} alarm:NOSPACE `]),
        ],
        isLearner: isLearner(service),
      };
    },
    // This does not run `kv reclaim`: callers expect to lose nothing, and etcdctl waits only 5 s.
    'etcdserverpb.Maintenance/Defragment': () => ({}),
    async 'etcdserverpb.Maintenance/Snapshot'(_requests, send, call) {
      const { bytes, data } = await call.service.backup('linearizable');
      const trailer = trailerOf(bytes);
      const hash = createHash('sha256');
      let left = bytes + trailer.length + SHA256_BYTES;
      const sendBlob = async (blob: Buffer): Promise<void> => {
        hash.update(blob);
        left -= blob.length;
        await send({ remaining_bytes: left, blob, version: ETCD_CLUSTER_VERSION });
      };
      for await (const blob of data as AsyncIterable<Buffer>) await sendBlob(blob);
      await sendBlob(trailer);
      await sendBlob(hash.copy().digest());
    },
  };
}
