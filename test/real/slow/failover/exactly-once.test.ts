/**
 * Writes under a session are applied exactly once: through kills, changes of leaders and restarts.
 */

import test from 'ava';
import { ConflictError, KVClient, KVError } from 'quorumkv-client';
import { HEADERS } from '../../../../api/types.js';
import { startCluster, type Cluster } from '../../../support/cluster.js';
import type { Answer } from '../../../support/http.js';
import { shared } from '../../../support/shared-fixture.js';
import { rest, WAIT_MS } from '../../../support/wait-for.js';
import { releaseTest } from '../../matrix.js';

const CLIENTS = 4;
/** Concurrent writers of one client: they share its session. */
const WRITERS = 4;
const COUNTERS = ['count/a', 'count/b', 'count/c'];
const KILLS = 3;
/** Acknowledged writes between two kills. */
const BETWEEN_KILLS = 60;

const threeNodes = shared((scope) => startCluster(scope));

interface Tally {
  /** Increments acknowledged, by counter. */
  readonly increments: Map<string, number>;
  /** Own keys, with the revision that each acknowledged write returned. */
  readonly chains: Map<string, string[]>;
  acknowledged: number;
  readonly faults: string[];
}

/**
 * A chain of writes on its own key: each requires the revision that the previous one returned.
 * Nobody else writes the key, so the chain breaks if a write is applied twice, or a retry gets
 * another result than the first attempt.
 */
async function extendChain(kv: KVClient, name: string, tally: Tally): Promise<void> {
  const revisions = tally.chains.get(name) ?? [];
  tally.chains.set(name, revisions);
  const last = revisions.at(-1);
  const condition = last === undefined ? { ifAbsent: true } : { ifRevision: last };
  const { revision } = await kv.set(name, String(revisions.length + 1), condition);
  revisions.push(revision);
}

/**
 * Adds one to a counter that all share, by compare-and-set. A conflict is certain to have changed
 * nothing.
 */
async function increment(kv: KVClient, key: string, tally: Tally): Promise<void> {
  for (;;) {
    const entry = await kv.getEntry(key);
    const condition = entry === undefined ? { ifAbsent: true } : { ifRevision: entry.revision };
    try {
      await kv.set(key, String(Number(entry?.value ?? 0) + 1), condition);
      tally.increments.set(key, (tally.increments.get(key) ?? 0) + 1);
      return;
    } catch (error) {
      if (!(error instanceof ConflictError) || error.outcome !== 'not-applied') throw error;
    }
  }
}

async function runWriter(kv: KVClient, name: string, tally: Tally, isOver: () => boolean): Promise<void> {
  for (let number = 0; !isOver(); number += 1) {
    try {
      if (number % 2 === 0) await extendChain(kv, name, tally);
      else await increment(kv, COUNTERS[(number >> 1) % COUNTERS.length]!, tally);
      tally.acknowledged += 1;
    } catch (error) {
      const kind = error instanceof KVError ? `${error.name} (${error.outcome})` : 'not a KVError';
      tally.faults.push(`${name}, step ${number}: ${kind}: ${String(error)}`);
      return;
    }
    await rest();
  }
}

test.serial(
  'every acknowledged write of the SDK was applied exactly once, and none stays unknown',
  async (t) => {
    const cluster = await threeNodes();
    const tally: Tally = { increments: new Map(), chains: new Map(), acknowledged: 0, faults: [] };
    const clients = Array.from({ length: CLIENTS }, (_, at) => {
      // Each begins with another node.
      const endpoints = cluster.urls.map((_url, i) => cluster.urls[(i + at) % cluster.urls.length]!);
      const kv = new KVClient({ endpoints, timeoutMs: WAIT_MS });
      t.teardown(() => kv.close());
      return kv;
    });
    let over = false;
    const writers = Promise.all(
      clients.flatMap((kv, client) =>
        Array.from({ length: WRITERS }, (_, writer) =>
          runWriter(kv, `chain/${client}/${writer}`, tally, () => over),
        ),
      ),
    );
    const progress = (): Promise<true> => {
      const before = tally.acknowledged;
      return cluster.waitFor(
        'writes are acknowledged',
        () => tally.faults.length > 0 || tally.acknowledged >= before + BETWEEN_KILLS,
      );
    };
    try {
      for (let kill = 1; kill <= KILLS; kill += 1) {
        await progress();
        const leader = await cluster.leader();
        await cluster.kill9(leader);
        await progress();
        await cluster.restart(leader);
      }
      // There is no majority for a moment, which the calls survive.
      await Promise.all(cluster.ids.map((id) => cluster.kill9(id)));
      cluster.startAll();
      await cluster.ready();
      await progress();
    } finally {
      over = true;
      await writers;
    }

    t.deepEqual(tally.faults, []);
    t.log(`${tally.acknowledged} writes acknowledged`);
    const reader = new KVClient(cluster.urls);
    t.teardown(() => reader.close());
    for (const key of COUNTERS) {
      t.is(await reader.get(key), String(tally.increments.get(key) ?? 0), key);
    }
    t.is(tally.chains.size, CLIENTS * WRITERS);
    for (const [key, revisions] of tally.chains) {
      const entry = await reader.getEntry(key);
      t.is(entry?.value, String(revisions.length), key);
      t.is(entry?.revision, revisions.at(-1), key);
      t.is(new Set(revisions).size, revisions.length, key);
    }
  },
);

releaseTest.serial(
  '64 clients increment one key while leaders are killed, and the sum is exact',
  async (t) => {
    const cluster = await threeNodes();
    const clients = Array.from(
      { length: 64 },
      () => new KVClient({ endpoints: cluster.urls, timeoutMs: WAIT_MS }),
    );
    t.teardown(() => Promise.all(clients.map((kv) => kv.close())).then(() => undefined));
    const counts: number[] = [];
    let isOver = false;
    const add = async (kv: KVClient, at: number): Promise<void> => {
      while (!isOver) {
        if (at % 8 > 0) counts.push(await kv.increment('sum'));
        else {
          const result = await kv.atomic().increment('sum').commit();
          counts.push(...((result.ok && result.counters) || []));
        }
        await rest();
      }
    };
    const adding = Promise.all(clients.map(add));
    const progress = (): Promise<unknown> => {
      const before = counts.length;
      return Promise.race([adding, cluster.waitFor('increments', () => counts.length >= before + 200)]);
    };
    try {
      for (let kill = 1; kill <= 2; kill += 1) {
        await progress();
        const leader = await cluster.leader();
        await cluster.kill9(leader);
        await cluster.restart(leader);
      }
      await progress();
    } finally {
      isOver = true;
      await adding;
    }
    t.deepEqual(
      counts.toSorted((a, b) => a - b),
      counts.map((_, at) => at + 1),
    );
    const kv = clients[0]!;
    await t.throwsAsync(kv.increment('sum', 1, { max: counts.length }), {
      instanceOf: ConflictError,
      code: 'out-of-bounds',
    });
    await kv.set('text', 'abc');
    await t.throwsAsync(kv.atomic().increment('sum').increment('text').commit(), { code: 'not-an-integer' });
    t.is(await kv.get('sum'), String(counts.length));
  },
);

interface Sent {
  readonly method: string;
  readonly path: string;
  readonly body?: unknown;
  readonly session: string;
}

function send(cluster: Cluster, id: string, { method, path, body, session }: Sent): Promise<Answer> {
  return cluster.http.call(cluster.url(id), method, path, body, undefined, { [HEADERS.session]: session });
}

test.serial(
  'a retry gets the first result from every node, after a change of leaders and after a restart of all',
  async (t) => {
    const cluster = await threeNodes();
    const [node] = cluster.ids;
    const opened = await cluster.http.call(cluster.url(node!), 'POST', '/sessions');
    t.is(opened.status, 201);
    const clientId = String(opened.body['clientId']);
    t.regex(clientId, /^\d+$/);

    const write = (seq: number, method: string, path: string, body?: unknown): Sent => ({
      method,
      path,
      body,
      session: `${clientId}/${seq}/0`,
    });
    const writes = [
      write(0, 'POST', '/set', { key: 'k', value: 'first', ifAbsent: true }),
      write(1, 'POST', '/set', { key: 'k', value: 'refused', ifAbsent: true }),
      write(2, 'DELETE', '/delete?key=k'),
      write(3, 'DELETE', '/delete?key=k'),
      write(4, 'POST', '/set', { key: 'k', value: 'second', ifAbsent: true }),
    ];
    const resultOf = ({ status, body }: Answer) => {
      // The leader and the request id are not part of the result.
      const { requestId: _, leader: __, ...rest } = body;
      return { status, ...rest };
    };
    const first: unknown[] = [];
    for (const sent of writes) first.push(resultOf(await send(cluster, node!, sent)));
    t.deepEqual(
      first.map((answer) => (answer as { status: unknown }).status),
      [200, 412, 'deleted', 'not-found', 200],
    );
    // Another client writes meanwhile, so that a retry that is applied again would be noticed.
    await cluster.http.store(cluster.url(node!), 'k', 'of another');
    const { body: before } = await cluster.http.get(cluster.url(node!), 'k');

    const checkRetries = async (when: string): Promise<void> => {
      for (const id of cluster.ids) {
        for (const [at, sent] of writes.entries()) {
          t.deepEqual(
            resultOf(await send(cluster, id, sent)),
            first[at],
            `${when}, ${sent.session}, asked of ${id}`,
          );
        }
        t.deepEqual((await cluster.http.get(cluster.url(id), 'k')).body, before, when);
      }
    };
    await checkRetries('at once');

    const leader = await cluster.leader();
    await cluster.kill9(leader);
    await cluster.waitFor('another node leads', async () => (await cluster.leader()) !== leader);
    await cluster.restart(leader);
    await cluster.caughtUp();
    await checkRetries('after a change of leaders');

    await Promise.all(cluster.ids.map((id) => cluster.kill9(id)));
    cluster.startAll();
    await cluster.ready();
    await checkRetries('after a restart of all nodes');

    // The session continues, and drops the results that its client has acknowledged.
    const next: Sent = { ...writes[4]!, session: `${clientId}/5/5`, body: { key: 'k', value: 'third' } };
    t.is((await send(cluster, node!, next)).status, 200);
    const forgotten = await send(cluster, node!, writes[0]!);
    t.is(forgotten.status, 409);
    t.is(forgotten.body['code'], 'session-expired');
    t.is((await cluster.http.get(cluster.url(node!), 'k')).body['value'], 'third');
  },
);
