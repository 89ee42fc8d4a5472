/**
 * Clients record a history during the rolling upgrade from the previous release. Requests that were
 * sent before each step of the upgrade arrive after it. If this release has a new state format, the
 * leader is killed while it raises that. Otherwise the nodes then go back to the previous release.
 */

import test, { type ExecutionContext } from 'ava';
import { KVClient } from '../../../client/index.js';
import { ask, type ClusterNode } from '../../../scripts/launcher/cluster.js';
import { STATE_FORMAT, supports } from '../../../state-machine/kv/state-format.js';
import { checkHistory } from '../../robustness/linearizability/checker.js';
import type { Action, Operation, Outcome } from '../../robustness/linearizability/history.js';
import { readRecord } from '../../state-machine/released/record.js';
import { startExpiringRanges } from '../../support/expiring-ranges.js';
import { HttpClient } from '../../support/http.js';
import { checkStaleRead, startTransactions } from '../../support/read-checks.js';
import { shared } from '../../support/shared-fixture.js';
import { TransactClient } from '../../support/transact-client.js';
import { rest, WAIT_MS, waitFor, withLongRests } from '../../support/wait-for.js';
import { Links } from '../machine-faults/links.js';
import { buildPreviousRelease, startMixed, stateFormatOf, waitForFormat } from '../../real/releases.js';
import { PeerLinks } from './peer-links.js';

const KEY = 'register';
const COUNTER = 'counter';
/** Of each kind of client, between two steps. */
const ANSWERS_PER_STEP = 12;

const PREVIOUS_FORMAT = readRecord().stateFormat;
const HAS_NEW_FORMAT = PREVIOUS_FORMAT < STATE_FORMAT;

const previousRelease = shared(buildPreviousRelease);

type Perform = (action: Action) => Promise<Outcome>;

function performWith(kv: KVClient): Perform {
  return async (action) => {
    if (action.type === 'set')
      return { type: 'written', revision: Number((await kv.set(KEY, action.value)).revision) };
    const value = await kv.get(KEY);
    return value === undefined ? { type: 'missing' } : { type: 'value', value };
  };
}

const isAnswered = ({ outcome }: Operation): boolean =>
  outcome.type !== 'unknown' && outcome.type !== 'not-applied';

/** Clients that write and read one key, and increment another. */
class Load {
  readonly history: Operation[] = [];
  /** The result of each increment. */
  readonly counts: number[] = [];
  readonly #names = new Set<string>();
  readonly #loops: Promise<void>[] = [];
  readonly #errors: unknown[] = [];
  #isStopping = false;
  #writes = 0;

  async set(client: string, perform: Perform): Promise<void> {
    this.#writes += 1;
    await this.#record(client, perform, { type: 'set', value: `${client} ${this.#writes}` });
  }

  async increment(kv: KVClient): Promise<void> {
    this.counts.push(await kv.increment(COUNTER));
  }

  addClient(name: string, perform: Perform): void {
    this.#names.add(name);
    this.repeat(async (round) => {
      if (round % 3 === 0) await this.set(name, perform);
      else await this.#record(name, perform, { type: 'get' });
    });
  }

  repeat(call: (round: number) => Promise<void>): void {
    const loop = async (): Promise<void> => {
      for (let round = 0; !this.#isStopping; round += 1) await call(round).then(rest).then(rest);
    };
    this.#loops.push(loop().catch((error: unknown) => void this.#errors.push(error)));
  }

  async waitForProgress(): Promise<void> {
    const from = this.history.length;
    const countAnswers = (name: string): number =>
      this.history.slice(from).filter((one) => one.client === name && isAnswered(one)).length;
    for (const name of this.#names)
      await waitFor(
        `${name} gets answers`,
        () => this.#errors.length > 0 || countAnswers(name) >= ANSWERS_PER_STEP,
      );
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  /** Resolves with the errors of the clients. */
  async stop(): Promise<unknown[]> {
    this.#isStopping = true;
    await Promise.all(this.#loops);
    return this.#errors;
  }

  async #record(client: string, perform: Perform, action: Action): Promise<void> {
    const invokeMs = performance.now();
    const outcome = await perform(action);
    this.history.push({ client, key: KEY, action, outcome, invokeMs, returnMs: performance.now() });
  }
}

/** A client whose first attempts of two writes are held back, while their retries succeed. */
async function openLateClient(
  t: ExecutionContext,
  load: Load,
  name: string,
  Sdk: typeof KVClient,
  urls: string[],
) {
  const links = new Links();
  const endpoints = await Promise.all(urls.map((url) => links.open(t, url)));
  const kv = new Sdk({ endpoints, discovery: false, timeoutMs: WAIT_MS, retry: { attemptTimeoutMs: 1000 } });
  t.teardown(() => kv.close());
  return {
    async hold(): Promise<void> {
      links.holdNextWrite();
      await kv.set(name, 'older');
      await kv.set(name, 'newer');
      // No later write follows, so only the session's stored result can stop this duplicate.
      links.holdNextWrite();
      await load.increment(kv);
    },
    async deliver(): Promise<void> {
      t.is(await links.deliver(), 2);
      t.is(await kv.get(name), 'newer');
    },
  };
}

/** Starts plain HTTP clients and transactions on each node, and both SDKs. */
async function startClients(t: ExecutionContext, nodes: readonly ClusterNode[]) {
  const load = new Load();
  const urls = nodes.map(({ http }) => `http://${http}`);
  const addOnEachNode = (name: string, api: Pick<HttpClient, 'perform' | 'close'>): void => {
    t.teardown(() => api.close());
    for (const url of urls) load.addClient(name, (action) => api.perform(url, KEY, action));
  };
  const http = new HttpClient();
  addOnEachNode('http', http);
  for (const url of urls)
    load.repeat(async () =>
      checkStaleRead(http, url, url, await http.perform(url, url, { type: 'set', value: '' })),
    );
  addOnEachNode('tx.get', new TransactClient('tx.get'));
  const lateClients: Awaited<ReturnType<typeof openLateClient>>[] = [];
  for (const [name, Sdk] of Object.entries({ old: (await previousRelease()).KVClient, new: KVClient })) {
    const kv = new Sdk(urls, { timeoutMs: WAIT_MS });
    t.teardown(() => kv.close());
    load.addClient(name, performWith(kv));
    load.repeat(() => load.increment(kv));
    lateClients.push(await openLateClient(t, load, `late/${name}`, Sdk, urls));
  }
  t.teardown(() => load.stop());
  async function withLateRequests(step: () => Promise<unknown>): Promise<void> {
    await withLongRests(Promise.all(lateClients.map((client) => client.hold())));
    await step();
    await Promise.all(lateClients.map((client) => client.deliver()));
    await load.waitForProgress();
  }
  async function betweenReads<T>(fail: () => Promise<T>): Promise<T> {
    const finish = await startTransactions(t, urls);
    const result = await fail();
    await finish();
    return result;
  }
  return {
    load,
    ranges: startExpiringRanges(t, urls, supports(PREVIOUS_FORMAT, 'rangeExpiry')),
    betweenReads,
    withLateRequests,
    addListings: () => addOnEachNode('tx.list', new TransactClient('tx.list')),
  };
}

for (const [fate, order] of [
  ['is lost', 'last'],
  ['reaches one follower', 'first'],
])
  test.serial(
    `an upgrade is linearizable: leader ${order}${HAS_NEW_FORMAT ? `, its change of format ${fate}` : ', and back'}`,
    async (t) => {
      const links = new PeerLinks(fate !== 'is lost');
      for (const id of ['node1', 'node2', 'node3']) await links.open(t, id);
      const { cluster, stop, start } = await startMixed(t, await previousRelease(), {
        members: links.members,
        getSettings: ({ id }) => ({ raft: { bindAddr: links.bindAddresses.get(id) } }),
      });
      const findNode = (id: string): ClusterNode => cluster.nodes.find((node) => node.id === id)!;
      links.isProposerCut = HAS_NEW_FORMAT;
      if (HAS_NEW_FORMAT) links.onProposal = (id) => findNode(id).process.signal('SIGKILL');
      const { load, ranges, betweenReads, withLateRequests, addListings } = await startClients(
        t,
        cluster.nodes,
      );
      await load.waitForProgress();

      const leader = await cluster.leader();
      const followers = cluster.nodes.filter((node) => node !== leader);
      const [last, ...others] = order === 'last' ? [leader, ...followers] : [...followers, leader];
      for (const node of others.toReversed())
        await withLateRequests(() => betweenReads(() => stop(node)).then(() => withLongRests(start(node))));
      t.is(await stateFormatOf(leader), PREVIOUS_FORMAT);

      await withLateRequests(async () => {
        if (!HAS_NEW_FORMAT) {
          await betweenReads(() => stop(last));
          await withLongRests(start(last));
          return;
        }
        const proposer = await betweenReads(async () => {
          await stop(last);
          // The last node may itself become the leader, and be killed before it is ready.
          await start(last).catch((error: unknown) => t.is(links.proposer, last.id, String(error)));
          const killed = findNode(await waitFor('a leader proposes the format', () => links.proposer));
          await killed.process.ended;
          return killed;
        });
        await load.waitForProgress();
        links.isProposerCut = false;
        await cluster.restart(proposer);
        for (const node of cluster.nodes) await waitForFormat(node);
      });

      addListings();
      ranges.startChecking();
      await ranges.waitForProgress();
      await withLateRequests(async () => {
        const successor = await cluster.leader();
        await betweenReads(() => cluster.kill(successor));
        await load.waitForProgress();
        await withLongRests(cluster.restart(successor));
      });

      for (const node of HAS_NEW_FORMAT ? [] : cluster.nodes) {
        const previous = await previousRelease();
        await withLateRequests(() => stop(node).then(() => withLongRests(start(node, previous))));
        t.like(JSON.parse((await ask(node, '/status')).text), { version: previous.version });
      }

      await ranges.waitForProgress();
      await ranges.stop();
      t.deepEqual(await load.stop(), []);
      t.log(`${load.history.filter(isAnswered).length} answers, ${load.counts.length} increments`);
      t.deepEqual(checkHistory(load.history), { type: 'linearizable' });
      t.deepEqual(
        load.counts.toSorted((a, b) => a - b),
        load.counts.map((_, at) => at + 1),
        'each increment is applied exactly once',
      );
    },
  );
