/** The answers about events, vitals and alarms; see `api/observability.ts`. */

import { z } from 'zod';
import { status } from './cluster.js';
import { text, uint, unreachable } from './common.js';

const event = z.looseObject({
  id: text.describe(
    '`<node>:<number>`. The number increases with each event of a node, even after a restart',
  ),
  time: text.describe("When it happened, by the node's clock, in RFC 3339"),
  node: text.describe('The node that recorded the event'),
  type: text.describe('The event type, such as `election-won`, or an RPC such as `AppendEntries`'),
  level: z.enum(['info', 'warning', 'error']).describe('The severity'),
  message: text.describe('What happened, in one sentence'),
  from: text.describe('For a call: the node that made it').optional(),
  to: text.describe('For a call: the node that was called').optional(),
  isHeartbeat: z.literal(true).describe('For a call: present if it is a heartbeat').optional(),
  durationMs: z.number().describe('How long it took, in milliseconds').optional(),
  error: text.describe('Why it failed').optional(),
  calls: uint.describe('For a call: the number of similar calls that this event represents').optional(),
  client: z
    .looseObject({
      name: text.describe('The user or token name, if authenticated').optional(),
      address: text.describe('Its IP address'),
    })
    .describe('The client that made the change')
    .optional(),
  details: z.looseObject({}).describe('Additional fields, depending on the type').optional(),
});

const sample = z.looseObject({
  time: uint.describe('When it was taken, in milliseconds since 1970'),
  intervalMs: uint.describe(
    'The time covered: about two seconds, or a minute for samples older than 15 minutes',
  ),
  requestsPerSecond: z.number().describe('The rate of HTTP requests that read or write keys'),
  errorsPerSecond: z.number().describe('The rate of those requests that returned a 5xx status'),
  p50Ms: z.number().nullable().describe('The median request latency in milliseconds; null without requests'),
  p99Ms: z.number().nullable().describe('The p99 request latency; null without requests'),
  cpu: z.number().describe('The CPU use of the process; 1 is one core fully used'),
  memoryBytes: uint.describe('The resident memory of the process'),
  diskFreeBytes: uint.nullable().describe('Free space on the data disk; null if unknown'),
  dataBytes: uint.nullable().describe("The size of the data directory's files; null if unknown"),
  keys: uint.describe('The number of keys'),
});

const callStats = z.looseObject({
  type: text.describe('The kind of call, such as `AppendEntries` or `RequestVote`'),
  from: text.describe('The node that made the calls'),
  to: text.describe('The node that was called'),
  isHeartbeat: z.literal(true).describe('Present for heartbeats, which are counted separately').optional(),
  calls: uint.describe('The number of calls'),
  errors: uint.describe('The number of failed calls'),
  meanMs: z.number().describe('The mean duration in milliseconds'),
  p50Ms: z.number().describe('The median duration'),
  p99Ms: z.number().describe('The p99 duration'),
  maxMs: z.number().describe('The longest duration'),
});

const vitals = z.strictObject({
  id: text.describe('The id of the node'),
  samples: z.array(sample).describe('Up to a day of measurements, oldest first'),
  calls: z.array(callStats).describe('Calls to other nodes since startup, by type and receiver'),
  status: status.describe("The node's status"),
});

const alarms = z.array(
  z.strictObject({
    id: text.describe('The type and the node, such as `disk-low:node2`; stable while the alarm lasts'),
    type: text.describe('The kind of alarm, such as `no-leader` or `disk-low`'),
    level: z.enum(['warning', 'critical']).describe('How urgent it is'),
    node: text.describe('The affected node; absent for a cluster-wide alarm').optional(),
    message: text.describe('What is wrong'),
    remedy: text.describe('What to do about it'),
    since: text.describe('When the responding node first reported it, in RFC 3339'),
  }),
);

export const observabilityAnswers = {
  EventsAnswer: z.strictObject({
    events: z.array(event).describe('The events, oldest first'),
    unreachable,
  }),
  VitalsAnswer: z.strictObject({
    nodes: z.array(vitals).describe('The nodes that responded'),
    unreachable,
  }),
  AlarmsAnswer: z.strictObject({
    alarms: alarms.describe('The current alarms; empty if all is well'),
    unreachable,
  }),
  ReadyzAnswer: z.strictObject({
    status: z.enum(['ready', 'not-ready']).describe('Whether to send requests to this node'),
    reason: text.describe('Why it is not ready').optional(),
    warnings: z.array(text).describe("Configuration problems that don't affect readiness").optional(),
    node: status.describe('With `verbose`: the status of this node').optional(),
    alarms: alarms.describe('With `verbose`: the current alarms').optional(),
  }),
};
