/** What a client still gets that was waiting when a reload removed its token. */

import { KVClient, UnauthorizedError } from 'quorumkv-client';
import { digestOf } from '../../../server/common/bearer.js';
import { WAIT_MS, waitFor } from '../../support/wait-for.js';
import { type TestNode, peersOf, testNodes } from '../startup/nodes.js';
import { longTest } from '../../support/size.js';

const tokenOf = (name: string): string => `${name}-0123456789abcdef`;

function settingsWith(...names: string[]): object {
  const sha256 = (name: string) => digestOf(tokenOf(name)).toString('hex');
  const clients = names.map((name) => ({ name, sha256: sha256(name), rights: 'admin' }));
  return { auth: { peerSecret: 'peers-0123456789', clients } };
}

longTest(
  'a waiter whose token was removed from the configuration gets neither a lock nor a job',
  async (t) => {
    const nodes = await testNodes(t, 3);
    for (const node of nodes) {
      node.settings = settingsWith('bob', 'eve');
      node.start(peersOf(nodes));
    }
    await Promise.all(nodes.map((node) => node.waitUntilReady()));
    const connect = (name: string, { address }: TestNode): KVClient => {
      const kv = new KVClient(`http://${address}`, { auth: { token: tokenOf(name) }, timeoutMs: WAIT_MS });
      t.teardown(() => kv.close());
      return kv;
    };
    const [bob, eve] = [connect('bob', nodes[0]!), connect('eve', nodes[1]!)];
    const countEntries = async (op: string): Promise<number> =>
      JSON.stringify(await bob.cluster.log(100)).split(`"${op}"`).length - 1;

    const lock = await bob.lock('l', { ttlMs: '10m' });
    const refused = t.throwsAsync(eve.lock('l', { ttlMs: '10m' }), { instanceOf: UnauthorizedError });
    const [jobs, errors]: [string[], unknown[]] = [[], []];
    eve.queue('q').work((job) => void jobs.push(job.value), { onError: (error) => void errors.push(error) });
    await waitFor(
      'eve waits',
      async () => (await countEntries('lock')) > 1 && (await countEntries('claim')) > 0,
    );

    for (const node of nodes) {
      node.settings = settingsWith('bob');
      await node.reload(peersOf(nodes));
    }
    await refused;
    await waitFor('a node has told the cluster', async () => (await countEntries('auth')) > 0);
    await lock.release();
    t.is(await bob.get('l'), undefined);

    await bob.queue('q').enqueue('secret');
    t.true((await waitFor('the worker is refused', () => errors[0])) instanceof UnauthorizedError);
    t.deepEqual(jobs, []);
    t.like(await bob.queue('q').stats(), { waiting: 1, active: 0 });
  },
);
