/** What programs do with the npm client `etcd3`, on etcd and on quorumkv. */

import { once } from 'node:events';
import { connect, createServer, type AddressInfo, type Socket } from 'node:net';
import test, { registerCompletionHandler, type ExecutionContext } from 'ava';
import { Etcd3, type IKeyValue } from 'etcd3';
import { shared } from '../support/shared-fixture.js';
import { waitFor } from '../support/wait-for.js';
import { etcd, quorumkvAsEtcd, startThreeNodes } from '../real/etcd-products.js';

type Check = (t: ExecutionContext, client: Etcd3, hosts: readonly string[]) => Promise<void>;

const EVENTS_MS_MAX = 30_000;

// A closed client keeps trying to reconnect, to etcd as well, which keeps the process alive.
registerCompletionHandler(() => process.exit());

function connectClient(t: ExecutionContext, hosts: readonly string[]): Etcd3 {
  const client = new Etcd3({ hosts: [...hosts] });
  t.teardown(() => client.close());
  return client;
}

const untilCount = (events: readonly string[], count: number): Promise<unknown> =>
  waitFor(`${count} events`, () => events.length >= count, EVENTS_MS_MAX);

/** Each gets its own client, and a store that has none of its keys. */
const CHECKS: Readonly<Record<string, Check>> = {
  async 'put, get, delete'(t, client) {
    await client.put('a').value('1');
    t.is(await client.get('a'), '1');
    t.is(await client.get('missing'), null);
    t.is((await client.delete().key('a')).deleted, '1');
    t.is((await client.delete().key('a')).deleted, '0');
  },

  async 'versions count the writes of a key'(t, client) {
    await client.put('v').value('1');
    await client.put('v').value('2');
    const { header, kvs } = await client.get('v').exec();
    t.is(kvs[0]?.version, '2');
    t.is(kvs[0]?.mod_revision, header.revision);
  },

  async 'many keys: prefix, range, order, limit, count'(t, client) {
    for (const key of ['m/1', 'm/2', 'm/3']) await client.put(key).value(key);
    t.deepEqual(await client.getAll().prefix('m/').strings(), {
      'm/1': 'm/1',
      'm/2': 'm/2',
      'm/3': 'm/3',
    });
    t.deepEqual(await client.getAll().inRange({ start: 'm/1', end: 'm/3' }).keys(), ['m/1', 'm/2']);
    t.deepEqual(await client.getAll().prefix('m/').sort('Key', 'Descend').limit(2).keys(), ['m/3', 'm/2']);
    t.is(await client.getAll().prefix('m/').count(), 3);
    t.is((await client.delete().prefix('m/')).deleted, '3');
  },

  async 'a transaction takes one branch or the other'(t, client) {
    await client.put('t').value('1');
    const put = client.put('t').value('2');
    const missing = await client.if('t', 'Version', '==', 0).then(put).commit();
    t.is(missing.succeeded, false);
    t.is(await client.get('t'), '1');
    const equal = await client
      .if('t', 'Value', '==', '1')
      .then(client.put('t').value('3'))
      .else(client.delete().key('t'))
      .commit();
    t.is(equal.succeeded, true);
    t.is(await client.get('t'), '3');
  },

  async 'keys go with their lease'(t, client) {
    const lease = client.lease(30);
    await lease.put('l/1').value('1');
    await lease.put('l/2').value('2');
    t.is((await lease.keepaliveOnce()).TTL, '30');
    t.is(await client.getAll().prefix('l/').count(), 2);
    await lease.revoke();
    t.is(await client.getAll().prefix('l/').count(), 0);
  },

  async 'a revoked lease takes no keys'(t, client) {
    const lease = client.lease(30);
    const id = await lease.grant();
    await client.put('over').value('1').lease(id);
    t.is(await client.get('over'), '1');
    await lease.revoke();
    await t.throwsAsync(client.put('over').value('1').lease(id).exec(), { message: /lease not found/ });
  },

  async 'a watch reports puts and deletes, and resumes at a revision'(t, client) {
    const seen: string[] = [];
    const note = (kind: string) => (kv: IKeyValue) =>
      void seen.push(`${kind} ${kv.key.toString()} ${kv.value.toString()}`);
    const watcher = await client.watch().prefix('w/').create();
    watcher.on('put', note('put')).on('delete', note('delete'));
    await client.put('w/1').value('1');
    const { header } = await client.get('w/1').exec();
    await client.put('w/2').value('2');
    await client.put('elsewhere').value('3');
    await client.delete().key('w/1');
    await untilCount(seen, 3);
    t.deepEqual(seen, ['put w/1 1', 'put w/2 2', 'delete w/1 ']);
    await watcher.cancel();
    const again: string[] = [];
    const later = await client
      .watch()
      .prefix('w/')
      .startRevision(String(Number(header.revision) + 1))
      .create();
    later.on('put', (kv: IKeyValue) => void again.push(kv.key.toString()));
    later.on('delete', (kv: IKeyValue) => void again.push(`-${kv.key.toString()}`));
    await untilCount(again, 2);
    t.deepEqual(again, ['w/2', '-w/1']);
    await later.cancel();
  },

  async 'a watch misses nothing while its connection is lost'(t, client, hosts) {
    const proxy = await startProxy(t, hosts[0] ?? '');
    const proxied = connectClient(t, [proxy.address]);
    const seen: string[] = [];
    const watcher = await proxied.watch().key('r').create();
    watcher.on('put', (kv: IKeyValue) => void seen.push(kv.value.toString()));
    await client.put('r').value('1');
    await untilCount(seen, 1);
    proxy.cut();
    await client.put('r').value('2');
    await client.put('r').value('3');
    await untilCount(seen, 3);
    t.deepEqual(seen, ['1', '2', '3']);
  },

  async 'a lock has one holder'(t, client) {
    const first = await client.lock('lock').ttl(10).acquire();
    await t.throwsAsync(client.lock('lock').ttl(10).acquire());
    await first.release();
    await (await client.lock('lock').ttl(10).acquire()).release();
  },

  async 'an election has one leader, and the next one follows'(t, client) {
    const one = client.election('election').campaign('one');
    await one.wait();
    const two = client.election('election').campaign('two');
    // `wait` misses an earlier election, and that may come before `resign` returns.
    const elected = two.wait();
    one.on('error', () => undefined);
    t.is(await client.election('election').leader(), 'one');
    await one.proclaim('one again');
    t.is(await client.election('election').leader(), 'one again');
    await one.resign();
    await elected;
    t.is(await client.election('election').leader(), 'two');
    await two.resign();
  },
};

/** Forwards connections to `target`, until they are cut. */
async function startProxy(t: ExecutionContext, target: string) {
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const [host, port] = target.split(':');
    const upstream = connect(Number(port), host);
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(from);
      from.on('error', () => undefined).on('close', () => to.destroy());
      from.pipe(to);
    }
  });
  server.listen(0, '127.0.0.1');
  await once(server, 'listening');
  const cut = () => {
    for (const socket of sockets) socket.destroy();
    sockets.clear();
  };
  t.teardown(() => {
    cut();
    server.close();
  });
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, cut };
}

for (const product of [etcd, quorumkvAsEtcd]) {
  const cluster = shared((scope) => startThreeNodes(scope, product));
  for (const [name, check] of Object.entries(CHECKS))
    test.serial(`etcd3 on ${product.name}: ${name}`, async (t) => {
      const hosts = (await cluster()).nodes.map(({ http }) => http);
      await check(t, connectClient(t, hosts), hosts);
    });
}
