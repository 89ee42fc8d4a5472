import test, { type ExecutionContext } from 'ava';
import { checkHistory } from '../../../robustness/linearizability/checker.js';
import type { Action, Condition, Operation, Outcome } from '../../../robustness/linearizability/history.js';
import { random, type Random } from '../../../robustness/linearizability/simulate.js';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { startCluster, type Cluster } from '../../../support/cluster.js';
import { EtcdClient } from '../../../support/etcd-client.js';
import { TransactClient, TX_READS, type TxRead } from '../../../support/transact-client.js';
import { rest } from '../../../support/wait-for.js';

const CLIENTS = 16;
const KEYS = ['a', 'b/c', 'ключ'];
const KILLS = 4;
/** Answered operations between two kills. */
const BETWEEN_KILLS = 150;

/** One of the APIs. */
interface Api {
  readonly urls: readonly string[];
  readonly client: Pick<EtcdClient, 'perform'>;
}

async function record(
  { client: api }: Pick<Api, 'client'>,
  history: Operation[],
  client: string,
  base: string,
  key: string,
  action: Action,
): Promise<Outcome> {
  const invokeMs = performance.now();
  const outcome = await api.perform(base, key, action);
  history.push({ client, key, action, outcome, invokeMs, returnMs: performance.now() });
  return outcome;
}

/**
 * Pauses the leader (SIGSTOP) until its successor has acknowledged writes, sends it reads of those
 * keys, and resumes it: it must not return stale values.
 */
async function pauseLeader(
  cluster: Cluster,
  transactApis: readonly Api[],
  history: Operation[],
): Promise<void> {
  const paused = await cluster.leader();
  cluster.pause(paused);
  const reads: Promise<Outcome>[] = [];
  const api = { client: cluster.http };
  try {
    const successor = await cluster.waitFor('another node leads', async () => {
      const leader = await cluster.leader();
      return leader === paused ? undefined : leader;
    });
    for (const key of KEYS) {
      const action: Action = { type: 'set', value: `while ${paused} sleeps` };
      await record(api, history, 'pause', cluster.url(successor), key, action);
      for (const reader of [api, ...transactApis])
        reads.push(record(reader, history, `awake-${key}`, cluster.url(paused), key, { type: 'get' }));
    }
  } finally {
    cluster.resume(paused);
  }
  await Promise.all(reads);
}

/** Transactions go to each node in turn, and through a client that fails over. */
function createTransactApi(t: ExecutionContext, { urls }: Cluster, read: TxRead): Api {
  const client = new TransactClient(read);
  t.teardown(() => client.close());
  return { urls: [...urls, urls.join()], client };
}

/** One client's operations, one after the other, each through the next node. */
async function runClient(
  api: Api,
  name: string,
  next: Random,
  history: Operation[],
  isOver: () => boolean,
): Promise<void> {
  /** The newest revision that this client saw of a key. */
  const revisions = new Map<string, number>();
  for (let number = 0; !isOver(); number += 1) {
    const key = KEYS[Math.floor(next() * KEYS.length)]!;
    const base = api.urls[Math.floor(next() * api.urls.length)]!;
    const action = pickAction(next, `${name}-${number}`, revisions.get(key));
    const outcome = await record(api, history, name, base, key, action);
    if ((outcome.type === 'value' || outcome.type === 'written') && outcome.revision !== undefined) {
      revisions.set(key, outcome.revision);
    }
    await rest();
  }
}

function pickAction(next: Random, value: string, revision: number | undefined): Action {
  const draw = next();
  if (draw < 0.4) return { type: 'get' };
  if (draw < 0.65) return { type: 'set', value };
  if (draw < 0.75) return { type: 'delete' };
  const condition: Condition =
    draw < 0.82 || revision === undefined ? { type: 'absent' } : { type: 'revision', revision };
  if (draw < 0.95 || condition.type === 'absent') return { type: 'set', value, condition };
  return { type: 'delete', condition };
}

test.serial(
  'the history of concurrent clients is linearizable while the leader is killed and paused',
  async (t) => {
    const etcd = await freeAddresses(3);
    const cluster = await startCluster(t, {
      settings: { etcd: { addr: '${ETCD_ADDR}' } },
      env: (id) => ({ ETCD_ADDR: etcd[Number(id.slice(1)) - 1]! }),
    });
    const transactApis = TX_READS.map((read) => createTransactApi(t, cluster, read));
    const apis: readonly Api[] = [
      { urls: cluster.urls, client: cluster.http },
      { urls: etcd.map((address) => `http://${address}`), client: new EtcdClient(cluster.http) },
      ...transactApis,
    ];
    const history: Operation[] = [];
    const answered = (): number =>
      history.reduce(
        (sum, { outcome }) => sum + Number(outcome.type !== 'unknown' && outcome.type !== 'not-applied'),
        0,
      );
    let over = false;
    const seed = Date.now() % 2 ** 32;
    t.log(`seed ${seed}`);
    const clients = Promise.all(
      Array.from({ length: CLIENTS }, (_, at) =>
        runClient(apis[at % apis.length]!, `c${at}`, random(seed + at), history, () => over),
      ),
    );
    const progress = (): Promise<true> => {
      const before = answered();
      return cluster.waitFor('clients get answers', () => answered() >= before + BETWEEN_KILLS);
    };
    try {
      for (let kill = 1; kill <= KILLS; kill += 1) {
        await progress();
        const leader = await cluster.leader();
        await cluster.kill9(leader);
        await progress();
        await cluster.restart(leader);
      }
      await pauseLeader(cluster, transactApis, history);
      await progress();
    } finally {
      over = true;
      await clients;
    }

    const kinds = new Map<string, number>();
    for (const { outcome } of history) kinds.set(outcome.type, (kinds.get(outcome.type) ?? 0) + 1);
    t.log([...kinds].map(([kind, count]) => `${kind} ${count}`).join(', '));
    const verdict = checkHistory(history);
    t.is(verdict.type, 'linearizable', verdict.type === 'linearizable' ? '' : verdict.report);
    for (const kind of ['value', 'missing', 'written', 'deleted', 'mismatch'] as const) {
      t.true(kinds.has(kind), `no operation ended as ${kind}: the history covers too little`);
    }
  },
);

test.serial('a planted stale read is found in the batches of each kind of read', async (t) => {
  const env = () => ({ NODE_OPTIONS: `--import=${import.meta.resolve('./stale-pipelines.js')}` });
  const cluster = await startCluster(t, { env });
  for (const read of TX_READS) {
    const api = createTransactApi(t, cluster, read);
    const history: Operation[] = [];
    await cluster.waitFor(`a stale ${read}`, async () => {
      const action: Action = { type: 'set', value: String(history.length) };
      await record(
        { client: cluster.http },
        history,
        'writer',
        cluster.url(await cluster.leader()),
        read,
        action,
      );
      await Promise.all(cluster.urls.map((url) => record(api, history, url, url, read, { type: 'get' })));
      return checkHistory(history).type !== 'linearizable';
    });
    t.like(checkHistory(history), { type: 'violation', key: read });
  }
});
