/** What can go wrong in a simulated run. */

import { MEMBER_FAULT_KINDS } from './member-faults.js';
import { TIMED_FAULT_KINDS } from './timed-faults.js';

export const FAULT_KINDS = [
  'crash',
  'crash-all',
  'crash-leader',
  'pause',
  'pause-leader',
  'partition',
  'isolate-leader',
  'isolate-next-leader',
  'relay-of-leaders',
  'one-way',
  'bridge',
  'flaky-network',
  'slow-network',
  'deaf-follower',
  'slow-answers',
  'disk-stall',
  'disk-stall-leader',
  'slow-disk',
  'disk-failure',
  'disk-failure-leader',
  'quick-restart',
  'forgetful-voters',
  'crash-sending',
  'crash-sending-leader',
  'graceful-stop',
  'graceful-stop-leader',
  'clock-drift',
  'slow-clock-leader',
  'transfer',
  'transfer-unheard',
  'connection-loss',
  'snapshot-now',
  'full-snapshot-disk',
  'damaged-snapshot',
  'lost-state',
  'lost-log-end',
  'lost-when-needed',
  ...TIMED_FAULT_KINDS,
  ...MEMBER_FAULT_KINDS,
] as const;

export type FaultKind = (typeof FAULT_KINDS)[number];
