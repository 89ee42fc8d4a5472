/**
 * Clients of etcd's API, which repeat nothing that a node refuses. They put, update and read keys,
 * and hold a lock with a lease. No limit may refuse its keep-alives or its release.
 */

import { decode, encode } from '../../../../../api/etcd/codec.js';
import { ENUMS, type Message, type Received } from '../../../../../api/etcd/messages.js';
import {
  METHOD_TYPES,
  type MethodName,
  type RequestName,
  type ResponseName,
} from '../../../../../api/etcd/methods.js';
import type { Transport } from '../../../../../client/transport/transport.js';
import { indexOfRevision } from '../../../../../state-machine/kv/layout/etcd-revision.js';
import { invariant } from '../../../../../raft/invariant.js';
import type { Actor, ActorContext } from '../actor.js';
import { EXCUSES, mayHaveRunOut } from '../checks/excuses.js';
import { FOREIGN_LEASE_ID } from '../checks/leftovers.js';
import { etcdOriginOf } from '../servers/servers.js';
import { sendHttp } from './plain-http.js';

const [OK, NOT_FOUND, RESOURCE_EXHAUSTED, UNAVAILABLE] = ['0', '5', '8', '14'];
/** Without an outage, a follower applies a change of rights within this time. */
const LAG_MS = 500;
const TTL_SECONDS = 6;
const TIMEOUT_MS = 5000;

export const etcd: Actor = {
  name: 'etcd',
  async run(context) {
    const client = new EtcdClient(context);
    const atOnce = context.random.choose('atOnce', context.swarm.plan.has('bulk') ? [200] : [1, 10]);
    const putAll = () =>
      Promise.all(Array.from({ length: atOnce }, (_, at) => put(context, client, String(at % 20))));
    await Promise.all([
      context.repeat(atOnce > 20 ? 1 : 4, putAll),
      context.repeat(4, () => get(context, client)),
      ...['shared', 'shared', 'own'].map((key) => updateRepeatedly(context, client, key)),
      holdLock(context, client),
    ]);
  },
};

class EtcdClient {
  readonly #context: ActorContext;
  readonly #transport: Transport;

  constructor(context: ActorContext) {
    this.#context = context;
    this.#transport = context.tenant.createTransport('etcd-client');
  }

  /** Asks any member that runs. Fails the run for an error that nothing explains. */
  async call<Name extends MethodName>(name: Name, message: Message<RequestName<Name>>, isPriority = false) {
    const context = this.#context;
    const { cluster } = context.swarm;
    const method = METHOD_TYPES.find((one) => one.name === name);
    invariant(method !== undefined, `etcd has no method ${name}`);
    const members = cluster.leader()?.node?.configuration.members ?? [];
    const running = cluster.hostList.filter(
      ({ isUp, id }) => isUp && members.some((member) => member.id === id),
    );
    const origin = etcdOriginOf(context.random.pick(running.length > 0 ? running : cluster.hostList));
    const request = {
      method: 'POST',
      origin,
      path: `/${name}`,
      body: () => encode(method.request, message),
      timeoutMs: TIMEOUT_MS,
    } as const;
    const startMs = context.nowMs;
    const answer = await sendHttp(context, this.#transport, request);
    const code = answer?.headers['grpc-status'];
    if (answer !== undefined && code === OK)
      return {
        outcome: 'applied',
        response: decode(method.response, answer.body) as Received<ResponseName<Name>>,
      } as const;
    const isOutage = EXCUSES.anyOutage.applies(context.swarm, startMs - 1);
    const mayBeRefused =
      (EXCUSES.refusedCall.applies(context.tenant) && !isPriority) || EXCUSES.fullNode.applies(context.swarm);
    const isRevoked = code === UNAVAILABLE && EXCUSES.changedRights.applies(context.tenant, startMs - LAG_MS);
    invariant(
      code === RESOURCE_EXHAUSTED ? mayBeRefused : isOutage || isRevoked || code === NOT_FOUND,
      () =>
        `a call of etcd's API fails with ${String(code)}: ${name}: ${Buffer.from(answer?.body ?? []).toString()}`,
    );
    return { outcome: code === RESOURCE_EXHAUSTED ? 'not-applied' : 'unknown' } as const;
  }
}

async function put(context: ActorContext, client: EtcdClient, key: string): Promise<void> {
  const write = context.expectWrite(key);
  const { outcome } = await client.call('etcdserverpb.KV/Put', {
    key: Buffer.from(write.key),
    value: Buffer.from(write.value),
  });
  context.swarm.ledger.settle(write, outcome);
}

/** Writes as Kubernetes does: if the key has the known revision, put it, else get it. */
async function updateRepeatedly(context: ActorContext, client: EtcdClient, name: string): Promise<void> {
  const { ledger } = context.swarm;
  let known = 0;
  await context.repeat(4, async () => {
    const write = context.expectWrite(name);
    const key = Buffer.from(write.key);
    const { outcome, response } = await client.call('etcdserverpb.KV/Txn', {
      compare: [{ key, target: ENUMS.CompareTarget.MOD, mod_revision: known }],
      success: [{ request_put: { key, value: Buffer.from(write.value) } }],
      failure: [{ request_range: { key } }],
    });
    ledger.settle(write, response?.succeeded === false ? 'not-applied' : outcome);
    if (response === undefined) return;
    if (!response.succeeded) {
      const found = response.responses[0]?.response_range?.kvs[0]?.mod_revision ?? 0;
      invariant(found !== known, "a compare of etcd's API fails, though it holds");
      known = found;
      return;
    }
    const written = response.header?.revision ?? 0;
    const before = ledger.versions(write.key).findLast(({ revision }) => revision < indexOfRevision(written));
    invariant(
      (before?.revision ?? 0) === indexOfRevision(known),
      "an update of etcd's API has overwritten another",
    );
    known = written;
  });
}

async function get(context: ActorContext, client: EtcdClient): Promise<void> {
  const { ledger } = context.swarm;
  const [key, since] = [`${context.prefix}0`, ledger.revision];
  const { response } = await client.call('etcdserverpb.KV/Range', {
    key: Buffer.from(key),
    range_end: Buffer.from(`${context.prefix}:`),
  });
  if (response === undefined) return;
  const found = response.kvs.find((entry) => Buffer.from(entry.key).toString() === key);
  invariant(
    ledger.hasHad(key, found && Buffer.from(found.value).toString(), since),
    `a read is stale: a range of etcd's API`,
  );
}

async function holdLock(context: ActorContext, client: EtcdClient): Promise<void> {
  const { ledger } = context.swarm;
  const ID = (await client.call('etcdserverpb.Lease/LeaseGrant', { ID: FOREIGN_LEASE_ID, TTL: TTL_SECONDS }))
    .response?.ID;
  if (ID === undefined) return;
  const key = (
    await client.call('v3lockpb.Lock/Lock', { name: Buffer.from(`${context.prefix}lock`), lease: ID })
  ).response?.key;
  if (key === undefined) return;
  const isHeld = (): boolean => ledger.get(Buffer.from(key).toString()) !== undefined;
  // As etcd's own client, it sends keep-alives at a steady pace, and waits for none of them.
  while (context.isActive && isHeld()) {
    client
      .call('etcdserverpb.Lease/LeaseKeepAlive', { ID }, true)
      .catch((error: unknown) => context.swarm.cluster.fail(error));
    await context.sleep(500);
  }
  invariant(
    isHeld() || mayHaveRunOut(context.swarm, context.nowMs - TTL_SECONDS * 1000 - 500, TTL_SECONDS * 1000),
    "a lease is lost without an outage: one of etcd's API",
  );
  const { outcome } = await client.call('v3lockpb.Lock/Unlock', { key }, true);
  invariant(outcome !== 'applied' || !isHeld(), "a release has no effect: on a lock of etcd's API");
}
