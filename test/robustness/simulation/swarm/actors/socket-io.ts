/**
 * Two servers of Socket.IO send each other events through the adapter. None may arrive twice.
 * Unless an adapter has reported an error, all must arrive, and in their order.
 */

import { Server } from 'socket.io';
import { createAdapter } from '../../../../../client/adapters/socket.io.js';
import { KVError } from '../../../../../client/errors.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor } from '../actor.js';

export const socketIo: Actor = {
  name: 'socket-io',
  weight: 0.5,
  cases: ['all events of Socket.IO arrived'],
  async run(context) {
    const { random, tenant, prefix, swarm } = context;
    let mayHaveLost = false;
    const onError = (error: unknown): void => {
      mayHaveLost = true;
      if (!(error instanceof KVError)) swarm.cluster.fail(error);
    };
    const servers = [1, 2].map((number) => {
      const io = new Server({ adapter: createAdapter(tenant.client(number).namespace(prefix), { onError }) });
      const received: number[] = [];
      io.on('tick', (tick: number) => {
        if (received.includes(tick)) swarm.cluster.fail(new Error(`Socket.IO repeats an event: ${tick}`));
        received.push(tick);
      });
      return { io, received };
    });
    const callAll = (what: 'init' | 'close') =>
      context.call(
        `${what} of Socket.IO`,
        () => Promise.all(servers.map(async ({ io }) => io.sockets.adapter[what]())),
        {
          isPatient: true,
        },
      );
    await callAll('init');
    let sent = 0;
    await context.repeat(5, () => {
      for (let left = random.pick([1, 3]); left > 0; left -= 1, sent += 1)
        for (const { io } of servers) io.serverSideEmit('tick', sent);
      return Promise.resolve();
    });
    const haveAll = (): boolean => servers.every(({ received }) => received.length === sent);
    await context.until('an event of Socket.IO', () => mayHaveLost || haveAll());
    const isOrdered = servers.every(({ received }) => received.every((tick, at) => tick === at));
    invariant(isOrdered || mayHaveLost || swarm.plan.has('unbatched-calls'), 'Socket.IO reorders events');
    if (sent > 0 && haveAll()) context.reached('all events of Socket.IO arrived');
    await callAll('close');
  },
};
