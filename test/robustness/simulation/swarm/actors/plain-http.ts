/**
 * Programs of two tenants write through the gateway without the SDK, so the gateway numbers and
 * repeats their writes. Neither may hold up the other.
 */

import type { Problem } from '../../../../../api/errors.js';
import type { Request, Transport } from '../../../../../client/transport/transport.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { EXCUSES } from '../checks/excuses.js';
import { GATEWAY } from '../servers/servers.js';
import type { Tenant } from '../tenants.js';

const TIMEOUT_MS = 30_000;

export const plainHttp: Actor = {
  name: 'plain-http',
  async run(context) {
    const { random, swarm } = context;
    const [ann, bob] = [swarm.tenants.get('ann'), swarm.tenants.get('bob')];
    // Enough to use up the window of a session, if one write keeps its number meanwhile.
    const count = swarm.plan.has('bulk') && ann.isLimited && !bob.isLimited ? 1100 : 30;
    await context.sleepUpTo(0.3);
    // It passes any limit, and the next write waits for it.
    const large = ann.client(1).atomic();
    for (
      let at =
        random.choose('debtSeconds', [1, 6, 6, 6]) * Math.max(10, swarm.tenants.limits.operationsPerSecond);
      at > 0;
      at -= 1
    )
      large.set(`ann/plain-http/large/${at}`, context.nextValue());
    await context.call('commit', () => large.commit(), { isPatient: true });
    await Promise.all([writeAll(context, ann, 20, 5), writeAll(context, bob, count, 100)]);
  },
};

async function writeAll(
  context: ActorContext,
  tenant: Tenant,
  count: number,
  connections: number,
): Promise<void> {
  const { ledger } = context.swarm;
  const transport = tenant.createTransport(`script-of-${tenant.name}`);
  let left = count;
  const work = async (connection: number): Promise<void> => {
    while ((left -= 1) >= 0 && context.isActive) {
      const startMs = context.nowMs;
      const write = ledger.expect(`${tenant.name}/plain-http/${connection}`, context.nextValue());
      const body = () => JSON.stringify({ key: write.key, value: write.value });
      const answer = await sendHttp(
        context,
        transport,
        { method: 'POST', origin: GATEWAY, path: '/set', body },
        tenant,
      );
      const problem =
        answer && answer.status >= 400
          ? (JSON.parse(Buffer.from(answer.body).toString()) as Problem)
          : undefined;
      ledger.settle(write, answer === undefined ? 'unknown' : (problem?.outcome ?? 'applied'));
      if (EXCUSES.refusedCall.applies(tenant)) continue;
      context.checkPrompt('a write through the gateway', startMs);
      const isExcused = EXCUSES.anyOutage.applies(context.swarm, startMs);
      invariant(
        write.outcome === 'applied' || isExcused,
        `a call through the gateway fails: ${problem?.detail}`,
      );
    }
  };
  await Promise.all(Array.from({ length: connections }, (_, connection) => work(connection)));
}

/** Sends one request, as curl does. Resolves with undefined if the connection fails. */
export async function sendHttp(
  context: ActorContext,
  transport: Transport,
  request: Pick<Request, 'method' | 'origin' | 'body'> & {
    readonly path: string;
    readonly timeoutMs?: number;
  },
  { token }: Tenant = context.tenant,
) {
  const { origin, path, timeoutMs = TIMEOUT_MS } = request;
  const exchange = await transport.exchange({
    ...request,
    url: origin + path,
    headers: token === undefined ? {} : { authorization: `Bearer ${token}` },
    remainingMs: timeoutMs,
    phaseMs: timeoutMs,
    signal: new AbortController().signal,
  });
  return exchange.kind === 'response' ? exchange : undefined;
}
