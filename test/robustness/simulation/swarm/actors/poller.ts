/** A script of the same tenant that reads as fast as it may, and ignores `Retry-After`. */

import { HEADERS } from '../../../../../api/types.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor } from '../actor.js';
import { sendHttp } from './plain-http.js';

export const poller: Actor = {
  name: 'poller',
  async run(context) {
    const { random, tenant, prefix, swarm } = context;
    const transport = tenant.createTransport('poller');
    const pauseMs = random.choose('pauseMs', [15, 40]);
    let origin = random.pick(swarm.servers.nodeOrigins);
    while (context.isActive) {
      const since = swarm.ledger.revision;
      const answer = await sendHttp(context, transport, {
        method: 'GET',
        origin,
        path: `/get?key=${prefix}flag`,
      });
      const revision = Number(answer?.headers[HEADERS.revision.toLowerCase()]);
      invariant(
        answer?.status !== 404 || revision >= since,
        `a read is stale: at ${revision}, after ${since}`,
      );
      const leader = answer?.headers[HEADERS.leader.toLowerCase()]?.toString().split(' ')[1];
      origin = leader === undefined ? random.pick(swarm.servers.nodeOrigins) : `http://${leader}`;
      await context.sleep(pauseMs);
    }
  },
};
