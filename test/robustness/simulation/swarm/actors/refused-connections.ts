/** For a moment, no client reaches any node, as when a firewall is reloaded. */

import type { Actor } from '../actor.js';

export const refusedConnections: Actor = {
  name: 'refused-connections',
  async run(context) {
    const { servers, outages, cluster } = context.swarm;
    const ms = context.random.choose('ms', [60, 1000, 1000]);
    await context.sleepUpTo(0.6);
    cluster.journal.fault('refused-connections', `for ${ms} ms`);
    outages.add(ms);
    servers.isRefusing = true;
    await context.sleep(ms);
    servers.isRefusing = false;
  },
};
