/**
 * The requests of a call are held back until the client has made its next call, and then arrive.
 * They must change nothing, whatever the kind of write, and whether the SDK or the gateway has
 * given them up.
 */

import { HEADERS } from '../../../../../../api/types.js';
import { createNamespace, createPlatform } from '../../../../../../apps/testing/client.js';
import type { Server } from '../../../../../../apps/testing/http/server.js';
import type { FindPeer } from '../../../../../../apps/testing/http/transport.js';
import { KVClient } from '../../../../../../client/client.js';
import { KVError } from '../../../../../../client/errors.js';
import type { Namespace } from '../../../../../../client/namespace.js';
import { invariant } from '../../../../../../raft/invariant.js';
import { authRow } from '../../../../../../state-machine/kv/commands/auth-rows.js';
import { leaseRow } from '../../../../../../state-machine/kv/keys/leases.js';
import { KEEP_RULES_ROW, decodeKeepRules } from '../../../../../../state-machine/kv/layout/kept-rows.js';
import type { Actor, ActorContext } from '../../actor.js';
import { createGateway } from '../../servers/gateway.js';
import { ADMIN_TOKEN } from '../../servers/node.js';
import { GATEWAY } from '../../servers/servers.js';
import { HeldRequests } from './held-requests.js';
import { nameRole, type Pair, PAIRS, type Round } from './pairs.js';

const KINDS = Object.entries(PAIRS).filter((row): row is [string, Pair] => typeof row[1] !== 'string');
const FIRST_LEASE_ID = 5000;
/** Each has its own client, since a round takes up to a second. */
const WRITERS = 3;
const RETRY_MS = 200;
/** Without these, the gateway takes a request for that of a plain HTTP client. */
const SDK_HEADERS = new Set(
  [HEADERS.session, HEADERS.cluster, 'user-agent'].map((name) => name.toLowerCase()),
);

export const lateWrites: Actor = {
  name: 'late-writes',
  cases: KINDS.map(([name]) => `a late ${name} changed nothing`),
  async run(context) {
    await Promise.all(Array.from({ length: WRITERS }, (_, at) => runWriter(context, at)));
  },
};

async function runWriter(context: ActorContext, first: number): Promise<void> {
  const { random, swarm, tenant } = context;
  const held = new HeldRequests(context);
  const way = random.choose('way', ['batched', 'batched', 'unbatched', 'gateway']);
  const own = connect(context, held, way, tenant.token);
  const admin = connect(context, held, way, swarm.plan.has('users') ? ADMIN_TOKEN : undefined);
  for (let number = first; context.isActive; number += WRITERS) {
    const [name, pair] = random.pick(KINDS);
    const namespace = (pair.needsAdmin === true ? admin : own).withPrefix(`${context.prefix}${number}/`);
    const round = { namespace, kv: new KVClient(namespace), leaseId: String(FIRST_LEASE_ID + number) };
    // Without a session of its own, a caller has no order after a call that it has given up.
    const mayGiveUp = way !== 'gateway' && pair.needsSuccess !== true;
    await context.waitFor(name, runRound(context, held, round, { name, pair, mayGiveUp }));
    await context.waitFor(`the end of ${name}`, cleanUp(context, round, pair));
    await context.sleepUpTo(0.02);
  }
  await Promise.all([own.close(), admin.close()]);
}

interface Kind {
  readonly name: string;
  readonly pair: Pair;
  readonly mayGiveUp: boolean;
}

async function runRound(
  context: ActorContext,
  held: HeldRequests,
  round: Round,
  { name, pair, mayGiveUp }: Kind,
): Promise<void> {
  const { random } = context;
  await succeeds(pair.prepare?.(round, {}));
  const isImpatient = mayGiveUp && random.chance(0.6);
  // While this write is pending, the session accepts all numbers after it.
  const hasEarlier = isImpatient && random.chance(0.7);
  held.count = random.integer(1, 2) + Number(hasEarlier);
  const earlier = succeeds(hasEarlier ? round.kv.set('other', '') : undefined);
  const isFirstDone = await succeeds(
    pair.first(round, isImpatient ? { timeoutMs: random.integer(10, 300) } : {}),
  );
  held.count = 0;
  const isSecondDone = await succeeds(pair.second(round, {}));
  await earlier;
  const before = describeState(context, round);
  const delivered = await held.deliver();
  if (delivered === 0 || !isSecondDone || !(isFirstDone || mayGiveUp)) return;
  const isSame = describeState(context, round) === before;
  invariant(isSame, `a late request undoes a later call: ${name}`);
  context.reached(`a late ${name} changed nothing`);
}

/** Differs after any change of the round's keys, lease, role or history rule. */
function describeState({ swarm }: ActorContext, { namespace: { prefix }, leaseId }: Round): string {
  const { rows } = swarm.cluster.oracle.replay;
  const changes = swarm.ledger.changes.filter(
    ({ key }) => key.startsWith(prefix) && key !== `${prefix}other`,
  );
  const hasRule = decodeKeepRules(rows.get(KEEP_RULES_ROW)).some(
    ({ prefixRow, isRemoved }) => prefixRow.includes(prefix) && isRemoved !== true,
  );
  const hasRole = rows.has(authRow({ kind: 'role', name: nameRole(leaseId) }));
  return [changes.length, rows.has(leaseRow(Number(leaseId))), hasRule, hasRole].join();
}

async function cleanUp(context: ActorContext, round: Round, pair: Pair): Promise<void> {
  while (!(await succeeds(pair.cleanUp?.(round, {}), 'lease-not-found'))) await context.sleep(RETRY_MS);
}

/** Other actors check why calls fail. */
async function succeeds(call: Promise<unknown> | undefined, harmlessCode?: string): Promise<boolean> {
  try {
    await call;
    return true;
  } catch (error) {
    if (!(error instanceof KVError) || error.code === 'invalid-argument') throw error;
    return error.code === harmlessCode;
  }
}

function connect(
  context: ActorContext,
  held: HeldRequests,
  way: string,
  token: string | undefined,
): Namespace<string> {
  const { random, swarm, tenant } = context;
  const name = context.nextValue();
  const auth =
    token === undefined
      ? {}
      : { auth: { token: () => (token === ADMIN_TOKEN ? token : (tenant.token ?? '')) } };
  const nodes = held.wrap(swarm.servers.from(tenant.name));
  const direct = { endpoints: swarm.servers.nodeOrigins, autoPipeline: way === 'batched', ...auth };
  if (way !== 'gateway') return createNamespace(name, swarm.cluster, random.fork(), direct, nodes);
  const gateway = createGateway(
    direct,
    createPlatform(`${name}-gateway`, swarm.cluster, random.fork(), nodes),
  );
  // Like curl, this client has no session and never retries, so the gateway does both for it.
  const once = {
    endpoints: [GATEWAY],
    discovery: false,
    retry: { attemptsMax: 1, attemptTimeoutMs: 10_000 },
  };
  return createNamespace(
    name,
    swarm.cluster,
    random.fork(),
    { ...direct, ...once },
    withoutSessions(gateway),
  );
}

function withoutSessions(gateway: Server): FindPeer {
  const serve: Server = (request, closed) => {
    const plain = Object.entries(request.headers).filter(([name]) => !SDK_HEADERS.has(name));
    return gateway({ ...request, headers: Object.fromEntries(plain) }, closed);
  };
  return () => ({ id: 'gateway', isUp: () => true, arrive: (task) => task(serve) });
}
