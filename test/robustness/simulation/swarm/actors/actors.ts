/** All actors. A new one takes a file in this folder, and a line here. */

import type { Actor } from '../actor.js';
import { bullmq } from './bullmq.js';
import { burst } from './burst.js';
import { children } from './children.js';
import { contenders } from './contenders.js';
import { deployers } from './deployers.js';
import { editors } from './editors.js';
import { eraser } from './eraser.js';
import { etcd } from './etcd.js';
import { etcdWatcher } from './etcd-watcher.js';
import { expiries } from './expiries/expiries.js';
import { guest } from './guest.js';
import { holder } from './holder.js';
import { keys } from './keys.js';
import { keyv } from './keyv.js';
import { lateWrites } from './late-writes/late-writes.js';
import { lister } from './lister.js';
import { mirror } from './mirror.js';
import { neighbour } from './neighbour.js';
import { operator } from './operator.js';
import { orders } from './orders.js';
import { partitioned } from './partitioned.js';
import { plainHttp } from './plain-http.js';
import { poller } from './poller.js';
import { publisher } from './publisher.js';
import { quitters } from './quitters.js';
import { quota } from './quota.js';
import { refusedConnections } from './refused-connections.js';
import { results } from './results.js';
import { schedules } from './schedules.js';
import { services } from './services.js';
import { shards } from './shards.js';
import { silentNode } from './silent-node.js';
import { socketIo } from './socket-io.js';
import { tickets } from './tickets.js';
import { transfers } from './transfers.js';
import { watcher } from './watcher.js';
import { webSessions } from './web-sessions.js';
import { prefetch, workers } from './workers/workers.js';

export const ACTORS: readonly Actor[] = [
  holder,
  neighbour,
  refusedConnections,
  operator,
  guest,
  quota,
  tickets,
  transfers,
  lister,
  editors,
  deployers,
  keys,
  quitters,
  watcher,
  mirror,
  publisher,
  webSessions,
  keyv,
  socketIo,
  partitioned,
  silentNode,
  lateWrites,
  etcd,
  etcdWatcher,
  poller,
  schedules,
  results,
  children,
  workers,
  prefetch,
  bullmq,
  contenders,
  orders,
  plainHttp,
  burst,
  services,
  shards,
  eraser,
  expiries,
];
