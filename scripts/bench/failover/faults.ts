/** The faults, in the order of the table. Each lasts until its trial ends. */

import type { ClusterNode } from '../../launcher/cluster.js';
import { ANY_IP, CLIENT_IP, cutLink, degradeLink, dropClientConnections, getIp } from './network.js';

interface Targets {
  readonly nodes: readonly ClusterNode[];
  readonly leader: ClusterNode;
  readonly follower: ClusterNode;
  readonly setSyncMs: (node: ClusterNode, ms: number) => void;
}

export interface Fault {
  readonly name: string;
  readonly title: string;
  /** How long the client is observed after the fault begins. */
  readonly seconds: number;
  /** By default, the client's watch starts on the leader. */
  readonly watchesFollower?: boolean;
  /** The figure that this fault is about, besides the gap and the slow calls. */
  readonly detail?: 'medianWriteMs' | 'watchDelayMs';
  readonly inject: (targets: Targets) => void;
}

const CRASH_SECONDS = 6;
/** Long enough for etcd's client, which abandons a silent connection after 10 s. */
const SILENCE_SECONDS = 12;

function pauseRepeatedly(node: ClusterNode, pauseMs: number, runMs: number): void {
  node.process.signal('SIGSTOP');
  setTimeout(() => {
    node.process.signal('SIGCONT');
    setTimeout(() => pauseRepeatedly(node, pauseMs, runMs), runMs);
  }, pauseMs);
}

export const FAULTS: readonly Fault[] = [
  {
    name: 'kill',
    title: 'the leader is killed',
    seconds: CRASH_SECONDS,
    inject: ({ leader }) => leader.process.signal('SIGKILL'),
  },
  {
    name: 'kill-slow-disks',
    title: 'the leader is killed, and all syncs take 100 ms',
    seconds: CRASH_SECONDS,
    inject({ nodes, leader, setSyncMs }) {
      for (const node of nodes) setSyncMs(node, 100);
      leader.process.signal('SIGKILL');
    },
  },
  {
    name: 'power',
    title: 'the leader loses power',
    seconds: SILENCE_SECONDS,
    detail: 'watchDelayMs',
    inject({ leader }) {
      cutLink(getIp(leader), ANY_IP);
      leader.process.signal('SIGKILL');
    },
  },
  {
    name: 'freeze',
    title: 'the leader freezes',
    seconds: SILENCE_SECONDS,
    inject: ({ leader }) => leader.process.signal('SIGSTOP'),
  },
  {
    name: 'throttle',
    title: 'the leader gets a tenth of a core',
    seconds: SILENCE_SECONDS,
    detail: 'medianWriteMs',
    inject: ({ leader }) => pauseRepeatedly(leader, 90, 10),
  },
  {
    name: 'swap',
    title: 'the leader runs for 0.1 s in every 0.8 s',
    seconds: SILENCE_SECONDS,
    detail: 'medianWriteMs',
    inject: ({ leader }) => pauseRepeatedly(leader, 700, 100),
  },
  {
    name: 'delay',
    title: "the leader's link adds 100 ms each way",
    seconds: SILENCE_SECONDS,
    detail: 'medianWriteMs',
    inject: ({ leader }) => degradeLink(getIp(leader), { delayMs: 100 }),
  },
  {
    name: 'loss',
    title: "the leader's link loses 20% of packets",
    seconds: SILENCE_SECONDS,
    detail: 'medianWriteMs',
    inject: ({ leader }) => degradeLink(getIp(leader), { lossPercent: 20 }),
  },
  {
    name: 'mtu',
    title: "the leader's link drops large packets",
    seconds: SILENCE_SECONDS,
    detail: 'medianWriteMs',
    inject: ({ leader }) => degradeLink(getIp(leader), { packetBytesMax: 1400 }),
  },
  {
    name: 'client-cut',
    title: "only the client can't reach the leader",
    seconds: SILENCE_SECONDS,
    inject: ({ leader }) => cutLink(getIp(leader), CLIENT_IP),
  },
  {
    name: 'slow-disk',
    title: "the leader's syncs take 500 ms",
    seconds: SILENCE_SECONDS,
    detail: 'medianWriteMs',
    inject: ({ leader, setSyncMs }) => setSyncMs(leader, 500),
  },
  {
    name: 'stalled-disk',
    title: "the leader's disk stalls",
    seconds: SILENCE_SECONDS,
    inject: ({ leader, setSyncMs }) => setSyncMs(leader, 60_000),
  },
  {
    name: 'follower-cut',
    title: "the watch's node is cut off from the leader",
    seconds: SILENCE_SECONDS,
    watchesFollower: true,
    detail: 'watchDelayMs',
    inject: ({ leader, follower }) => cutLink(getIp(leader), getIp(follower)),
  },
  {
    name: 'nat',
    title: "a NAT drops the client's connections",
    seconds: SILENCE_SECONDS,
    watchesFollower: true,
    detail: 'watchDelayMs',
    inject: dropClientConnections,
  },
];
