/** Changes limits, rights, tokens, the leader and the members, and gives disk space back. */

import type { Actor, ActorContext } from '../actor.js';

type Task = (context: ActorContext) => Promise<unknown>;

const TASKS: Readonly<Record<string, Task>> = {
  setLimits({ random, swarm: { tenants } }) {
    const vary = (limit: number): number => limit * random.pick([0, 1, 1, 10]);
    const { operationsPerSecond, requestsPerSecond, bytesPerSecond } = tenants.limits;
    return tenants.setLimits({
      operationsPerSecond: vary(operationsPerSecond),
      requestsPerSecond: vary(requestsPerSecond),
      bytesPerSecond: vary(bytesPerSecond),
    });
  },
  /** It takes no right away, but ends the streams of the tenant. */
  async grant(context) {
    const { tenant, swarm } = context;
    const grant = [{ prefix: `${context.nextValue()}/`, right: 'read' }] as const;
    if (!swarm.plan.has('users')) return;
    tenant.rightsChangedMs = Infinity;
    await swarm.tenants.admin.auth.setRole(tenant.name, { grant });
    tenant.rightsChangedMs = context.nowMs;
  },
  async replaceToken({ tenant, swarm: { plan, tenants } }) {
    if (plan.has('users')) tenant.token = (await tenants.admin.auth.createToken(tenant.name)).token;
  },
  inspect: ({ swarm: { tenants } }) =>
    Promise.all([
      tenants.admin.cluster.status(),
      tenants.admin.cluster.log(5),
      tenants.admin.auth.quotas(),
      tenants.admin.leases.list(),
    ]),
  /** As `kv reclaim` does on each node. */
  reclaim({ random, swarm: { cluster } }) {
    const host = random.pick(cluster.hostList);
    const keepHistory = random.chance(0.5);
    cluster.journal.fault('reclaim', host.id);
    host.arrive(
      ({ reclaimer }) =>
        void reclaimer.report({ keepHistory }).catch((error: unknown) => cluster.fail(error)),
    );
    return Promise.resolve();
  },
  async transferLeadership({ swarm: { tenants, outages } }) {
    if (outages.abandoned !== undefined) return;
    outages.add(0);
    await tenants.admin.cluster.transferLeadership();
  },
  async removeMember({ random, swarm: { cluster, tenants, outages, plan } }) {
    const members = cluster.hostList.filter(
      ({ membership, isLeaving }) => membership !== 'outside' && !isLeaving,
    );
    const host = random.pick(cluster.hostList);
    if (
      members.length <= 3 ||
      !members.includes(host) ||
      plan.has('lasting-outage') ||
      !cluster.canLose(host)
    )
      return;
    host.isLeaving = true;
    outages.add(0);
    await tenants.admin.cluster.removeMember(host.id);
  },
};

/** The tasks whose calls have no session. */
const UNRETRIED = new Set(['replaceToken', 'transferLeadership', 'removeMember']);

export const operator: Actor = {
  name: 'operator',
  weight: 1.5,
  run: (context) =>
    context.repeat(4, () => {
      const [name, task] = context.random.pick(Object.entries(TASKS));
      return context.administer(name, () => task(context), { isRetried: !UNRETRIED.has(name) });
    }),
};
