/** What an error says when several nodes have failed in different ways. */

import { originOf } from '../../apps/testing/http/transport.js';
import { KVClient } from '../../client/client.js';
import { KVError } from '../../client/errors.js';
import { createContext, Namespace } from '../../client/namespace.js';
import { settingsOf } from '../../client/settings.js';
import { longTest } from '../support/size.js';
import { startFaultyNetwork } from './faulty-network.js';

longTest('without a majority, the error says so, names every node, and is retryable', async (t) => {
  for (const timeoutMs of [500, 2000, 10_000]) {
    const { network, kv } = await startFaultyNetwork({ timeoutMs });
    const { cluster } = network;
    const leader = cluster.leader()!;
    const down = [leader, cluster.hostList.find((host) => host !== leader)!];
    for (const host of down) cluster.crash(host);
    for (const call of [() => kv.get('k'), () => kv.set('k', 'v')]) {
      const { message, retryable } = await t.throwsAsync(network.run<unknown>(call()), {
        instanceOf: KVError,
      });
      t.true(retryable);
      t.regex(message, /^a majority of the nodes is unreachable: /);
      for (const host of down) t.true(message.includes(`cannot connect to ${originOf(host)}`), message);
      for (const origin of network.endpoints) t.true(message.includes(origin), message);
    }
  }
});

longTest('a bad certificate comes first in the error, whichever endpoint was tried last', async (t) => {
  const refused = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' });
  const expired = Object.assign(new Error('certificate has expired'), { code: 'CERT_HAS_EXPIRED' });
  for (const bad of [0, 1, 2]) {
    const { network, kv } = await startFaultyNetwork({ timeoutMs: 500 });
    network.endpoints.forEach((origin, at) =>
      network.connectErrors.set(origin, at === bad ? expired : refused),
    );
    for (const call of [() => kv.get('k'), () => kv.watch({ key: 'k' }, { fromRevision: '1' }).next()]) {
      const error = await t.throwsAsync(network.run<unknown>(call()), { code: 'unavailable' });
      t.regex(error.message, /^cannot connect to \S+: certificate has expired; .*ECONNREFUSED/);
      t.is(error.cause, expired);
    }
  }
});

longTest('a member that is known as localhost and by its IP address has one short entry', async (t) => {
  const ports = [8080, 8090, 8100];
  const { network } = await startFaultyNetwork();
  const refuse = (address: string) =>
    Object.assign(new Error(`connect ECONNREFUSED ${address}`), { code: 'ECONNREFUSED' });
  for (const port of ports) {
    const both = new AggregateError([refuse(`::1:${port}`), refuse(`127.0.0.1:${port}`)]);
    network.connectErrors.set(`http://localhost:${port}`, both);
    network.connectErrors.set(`http://127.0.0.1:${port}`, refuse(`127.0.0.1:${port}`));
  }
  const settings = settingsOf<string>({ endpoints: ports.map((port) => `localhost:${port}`) });
  const context = createContext(settings, network.platform);
  const kv = new KVClient(new Namespace(settings, context));
  const members = ports.map((port) => `127.0.0.1:${port}`);
  context.nodes.setMembers(members, 1);
  const { message } = await t.throwsAsync(network.run(kv.get('k')), { code: 'unavailable' });
  t.regex(message, /^cannot connect to \S+: connect ECONNREFUSED/);
  for (const port of ports) t.is(message.match(new RegExp(`//[\\w.]+:${port}`, 'g'))?.length, 1, message);
  t.true(message.length < 300, message);
});
