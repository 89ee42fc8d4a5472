/** Real nodes get requests that their client has given up, after that client's next call. */

import test, { type ExecutionContext } from 'ava';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { KVClient, KVError } from 'quorumkv-client';
import { checkHistory } from '../../robustness/linearizability/checker.js';
import type { Action, Operation, Outcome } from '../../robustness/linearizability/history.js';
import { startCluster } from '../../support/cluster.js';

const CLIENTS = 4;
const ROUNDS = 3;
const ATTEMPT_MS = 1000;

/** The TCP connections of one client. Like a lossy link, they can hold back what it has sent. */
class Links {
  #holdsNextWrite = false;
  readonly #held: (() => Promise<unknown>)[] = [];

  /** Resolves with an address that leads to this node. */
  async open(t: ExecutionContext, url: string): Promise<string> {
    const { hostname, port } = new URL(url);
    const sockets = new Set<Socket>();
    const server = createServer((client) => {
      const node = connect(Number(port), hostname);
      for (const socket of [client, node]) sockets.add(socket.on('error', () => undefined));
      this.#relay(client, node);
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.teardown(() => {
      server.close();
      for (const socket of sockets) socket.destroy();
    });
    return `127.0.0.1:${(server.address() as AddressInfo).port}`;
  }

  holdNextWrite(): void {
    this.#holdsNextWrite = true;
  }

  /** Resolves with the number of late requests, once the nodes have responded to them. */
  async deliver(): Promise<number> {
    return (await Promise.all(this.#held.splice(0).map((send) => send()))).length;
  }

  #relay(client: Socket, node: Socket): void {
    let held: Buffer[] | undefined;
    const send = async (chunks: readonly Buffer[]): Promise<void> => {
      node.write(Buffer.concat(chunks));
      await once(node, 'data');
      node.destroy();
    };
    client.on('data', (chunk: Buffer) => {
      if (this.#holdsNextWrite && /^(POST|PUT|DELETE) (?!\/sessions)/.test(chunk.toString('latin1'))) {
        this.#holdsNextWrite = false;
        const chunks = (held = []);
        this.#held.push(() => send(chunks));
      }
      if (held === undefined) node.write(chunk);
      else held.push(chunk);
    });
    client.on('close', () => held ?? node.destroy());
    node.on('data', (chunk: Buffer) => client.write(chunk)).on('close', () => client.destroy());
  }
}

async function record(history: Operation[], kv: KVClient, client: string, action: Action): Promise<void> {
  const invokeMs = performance.now();
  let outcome: Outcome = { type: 'written' };
  if (action.type === 'set') await kv.set('shared', action.value);
  else outcome = { type: 'value', value: (await kv.get('shared')) ?? '' };
  history.push({ client, key: 'shared', action, outcome, invokeMs, returnMs: performance.now() });
}

/** Only the fault may make a call with a short timeout fail. */
function ignoreTimeout(error: unknown): void {
  if (!(error instanceof KVError) || error.code !== 'timeout') throw error;
}

test.serial('late requests keep the history linearizable, and undo no later call', async (t) => {
  const cluster = await startCluster(t);
  await cluster.leader();
  const history: Operation[] = [];
  const runClient = async (name: string): Promise<void> => {
    const links = new Links();
    const endpoints = await Promise.all(cluster.urls.map((url) => links.open(t, url)));
    const retry = { attemptTimeoutMs: ATTEMPT_MS };
    const kv = new KVClient({ endpoints, discovery: false, timeoutMs: 60_000, retry });
    t.teardown(() => kv.close());
    const queue = kv.queue(name);
    const withLateWrite = async (calls: () => Promise<unknown>): Promise<void> => {
      links.holdNextWrite();
      await calls();
      t.is(await links.deliver(), 1);
    };
    for (let round = 0; round < ROUNDS; round += 1) {
      await withLateWrite(async () => {
        await record(history, kv, name, { type: 'set', value: `${name} ${round} older` });
        await record(history, kv, name, { type: 'set', value: `${name} ${round} newer` });
      });
      await record(history, kv, name, { type: 'get' });

      await withLateWrite(() => queue.pause().then(() => queue.resume()));
      t.falsy((await queue.stats()).paused);

      await withLateWrite(() => queue.unschedule('s').then(() => queue.schedule('s', '0 0 29 2 *', 'v')));
      t.true(await queue.unschedule('s'));

      await withLateWrite(() =>
        Promise.all([
          kv.set(`${name}/other`, 'x'),
          kv.set(name, 'older', { timeoutMs: ATTEMPT_MS / 2 }).catch(ignoreTimeout),
          kv.set(name, 'newer'),
        ]),
      );
      t.is(await kv.get(name), 'newer');
    }
  };
  await Promise.all(Array.from({ length: CLIENTS }, (_, at) => runClient(`c${at}`)));
  t.deepEqual(checkHistory(history), { type: 'linearizable' });
});
