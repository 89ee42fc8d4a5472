/** The observer of a cluster of one, for tests of HTTP. */

import { DEFAULTS } from '../../../configs/config.js';
import { STATE_FORMAT } from '../../../state-machine/kv/state-format.js';
import { initialStatus } from '../../../server/backups/backups.js';
import { CallLog } from '../../../server/observability/call-log.js';
import { ClusterObserver } from '../../../server/observability/cluster-observer.js';
import { EventLog } from '../../../server/observability/event-log.js';
import { SlowCallLog } from '../../../server/observability/slow-calls/slow-call-log.js';
import { Vitals } from '../../../server/observability/vitals.js';
import type { Service } from '../../../server/service/service.js';
import { systemClock } from '../../../system/clock.js';

export interface TestObserver {
  readonly observer: ClusterObserver;
  readonly events: EventLog;
}

export function testObserver(
  service: Pick<Service, 'status'> & Partial<Pick<Service, 'admission'>>,
): TestObserver {
  const events = new EventLog({
    node: 'n1',
    now: Date.now,
    onError(error) {
      throw error;
    },
  });
  const calls = new CallLog(events, 'n1', () => performance.now());
  calls.record({ type: 'RequestVote', to: 'n2', durationMs: 1 });
  const vitals = new Vitals({
    now: Date.now,
    memoryBytes: () => 1,
    cpuMicroseconds: () => 1,
    keys: () => 1,
    disk: () => ({ freeBytes: null, dataBytes: null }),
  });
  vitals.sample();
  const slowCalls = new SlowCallLog({
    node: 'n1',
    clock: systemClock,
    wallMs: Date.now,
    thresholdMs: () => 500,
    logger: { warn: () => undefined },
  });
  const observer = new ClusterObserver({
    self: 'n1',
    events,
    calls,
    vitals,
    slowCalls,
    prefixes: (depth) => service.admission?.()?.prefixes.report(depth) ?? [],
    status: () => service.status(),
    watches: () => [],
    tenants: (limit) => service.admission?.()?.report(limit),
    backups: { report: () => null, status: () => Promise.resolve(initialStatus('n1', DEFAULTS.backups)) },
    others: () => ['n2'],
    ask: () => Promise.reject(new Error('it is away')),
    nodeFacts: () => ({
      id: 'n1',
      isDiskStalled: false,
      unreachableRpcs: [],
      hasBackups: false,
      slowPeriods: 0,
      peerSecret: { fingerprint: '', graceLeftMs: 0 },
    }),
    facts: () =>
      Promise.resolve({
        leader: undefined,
        members: [],
        reserveBytes: 0,
        quotaBytes: 0,
        storedBytes: 0,
        isPeerSecretMissing: false,
        stateFormat: STATE_FORMAT,
      }),
    now: Date.now,
  });
  return { observer, events };
}
