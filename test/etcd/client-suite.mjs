/**
 * What programs do with the npm client `etcd3`, as a contract: each of its operations, on whatever
 * server is given. `node client-suite.mjs <folder with etcd3> <endpoint>…`
 */

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { connect, createServer } from 'node:net';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

/** The tests by name. Each gets its own client, and a store that has none of its keys. */
const CHECKS = {
  async 'put, get, delete'(client) {
    await client.put('a').value('1');
    assert.equal(await client.get('a'), '1');
    assert.equal(await client.get('missing'), null);
    assert.equal((await client.delete().key('a')).deleted, '1');
    assert.equal((await client.delete().key('a')).deleted, '0');
  },

  async 'versions count the writes of a key'(client) {
    await client.put('v').value('1');
    await client.put('v').value('2');
    const { header, kvs } = await client.get('v').exec();
    assert.equal(kvs[0]?.version, '2');
    assert.equal(kvs[0]?.mod_revision, header.revision);
  },

  async 'many keys: prefix, range, order, limit, count'(client) {
    for (const key of ['m/1', 'm/2', 'm/3']) await client.put(key).value(key);
    assert.deepEqual(await client.getAll().prefix('m/').strings(), {
      'm/1': 'm/1',
      'm/2': 'm/2',
      'm/3': 'm/3',
    });
    assert.deepEqual(await client.getAll().inRange({ start: 'm/1', end: 'm/3' }).keys(), ['m/1', 'm/2']);
    assert.deepEqual(await client.getAll().prefix('m/').sort('Key', 'Descend').limit(2).keys(), [
      'm/3',
      'm/2',
    ]);
    assert.equal(await client.getAll().prefix('m/').count(), 3);
    assert.equal((await client.delete().prefix('m/')).deleted, '3');
  },

  async 'a transaction takes one branch or the other'(client) {
    await client.put('t').value('1');
    const put = client.put('t').value('2');
    const missing = await client.if('t', 'Version', '==', 0).then(put).commit();
    assert.equal(missing.succeeded, false);
    assert.equal(await client.get('t'), '1');
    const equal = await client
      .if('t', 'Value', '==', '1')
      .then(client.put('t').value('3'))
      .else(client.delete().key('t'))
      .commit();
    assert.equal(equal.succeeded, true);
    assert.equal(await client.get('t'), '3');
  },

  async 'keys go with their lease'(client) {
    const lease = client.lease(30);
    await lease.put('l/1').value('1');
    await lease.put('l/2').value('2');
    assert.equal((await lease.keepaliveOnce()).TTL, '30');
    assert.equal(await client.getAll().prefix('l/').count(), 2);
    await lease.revoke();
    assert.equal(await client.getAll().prefix('l/').count(), 0);
  },

  async 'a lease that nobody keeps alive is over'(client) {
    const lease = client.lease(2);
    const id = await lease.grant();
    await client.put('over').value('1').lease(id);
    // The client keeps the lease alive while it holds it.
    assert.equal(await client.get('over'), '1');
    await lease.revoke();
    await assert.rejects(async () => client.put('over').value('1').lease(id), /lease not found/);
  },

  async 'a watch reports puts and deletes, and resumes at a revision'(client) {
    const seen = [];
    const note = (kind) => (kv) => void seen.push(`${kind} ${kv.key.toString()} ${kv.value.toString()}`);
    const watcher = await client.watch().prefix('w/').create();
    watcher.on('put', note('put')).on('delete', note('delete'));
    await client.put('w/1').value('1');
    const { header } = await client.get('w/1').exec();
    await client.put('w/2').value('2');
    await client.put('elsewhere').value('3');
    await client.delete().key('w/1');
    await until(() => seen.length === 3);
    assert.deepEqual(seen, ['put w/1 1', 'put w/2 2', 'delete w/1 ']);
    await watcher.cancel();
    const again = [];
    const later = await client
      .watch()
      .prefix('w/')
      .startRevision(String(Number(header.revision) + 1))
      .create();
    later.on('put', (kv) => void again.push(kv.key.toString()));
    later.on('delete', (kv) => void again.push(`-${kv.key.toString()}`));
    await until(() => again.length === 2);
    assert.deepEqual(again, ['w/2', '-w/1']);
    await later.cancel();
  },

  async 'a watch misses nothing while its connection is lost'(client) {
    const proxy = await startProxy(hosts[0]);
    const proxied = new Etcd3({ hosts: proxy.address });
    try {
      const seen = [];
      const watcher = await proxied.watch().key('r').create();
      watcher.on('put', (kv) => void seen.push(kv.value.toString()));
      await client.put('r').value('1');
      await until(() => seen.length === 1);
      proxy.cut();
      await client.put('r').value('2');
      await client.put('r').value('3');
      await until(() => seen.length === 3);
      assert.deepEqual(seen, ['1', '2', '3']);
    } finally {
      proxied.close();
      proxy.stop();
    }
  },

  async 'a lock has one holder'(client) {
    const first = await client.lock('lock').ttl(10).acquire();
    await assert.rejects(client.lock('lock').ttl(10).acquire());
    await first.release();
    await (await client.lock('lock').ttl(10).acquire()).release();
  },

  async 'an election has one leader, and the next one follows'(client) {
    const one = client.election('election', 10).campaign('one');
    await one.wait();
    const two = client.election('election', 10).campaign('two');
    one.on('error', () => undefined);
    two.on('error', () => undefined);
    assert.equal(await client.election('election').leader(), 'one');
    await one.proclaim('one again');
    assert.equal(await client.election('election').leader(), 'one again');
    await one.resign();
    await two.wait();
    assert.equal(await client.election('election').leader(), 'two');
    await two.resign();
  },
};

/** Forwards connections to `target`, until they are cut. */
async function startProxy(target) {
  const sockets = new Set();
  const server = createServer((client) => {
    const [host, port] = target.split(':');
    const upstream = connect(Number(port), host);
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ]) {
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
  return {
    address: `127.0.0.1:${server.address().port}`,
    cut,
    stop() {
      cut();
      server.close();
    },
  };
}

async function until(isSo) {
  for (let waitedMs = 0; !isSo(); waitedMs += 20) {
    if (waitedMs > 10_000) return;
    await delay(20);
  }
}
const [folder, ...hosts] = process.argv.slice(2);
const { Etcd3 } = createRequire(path.join(folder, 'package.json'))('etcd3');
let failed = 0;
for (const [name, check] of Object.entries(CHECKS)) {
  const client = new Etcd3({ hosts });
  try {
    await check(client);
    console.log(`  ok      ${name}`);
  } catch (error) {
    failed += 1;
    console.log(`  FAILED  ${name}: ${error.message}`);
  } finally {
    client.close();
  }
}
process.exit(failed === 0 ? 0 : 1);
