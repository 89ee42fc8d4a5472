/** Each address of a member is wrong in its file, or is closed by a firewall. */

import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { parseAddress } from '../../../configs/address.js';
import { withValueAt } from '../../../configs/tree.js';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { kv } from '../../apps/cli/kv.js';
import type { Addresses, Cluster } from '../../support/cluster.js';
import { isFullMatrix } from '../../real/matrix.js';
import { testMistakes, type Mistake, type Scene } from '../../real/mistakes/mistake.js';

type Port = keyof Addresses;
/** A firewall refuses connections to a closed port, or drops their packets. */
type Fault = 'wrong' | 'closed' | 'silent';

const SETTINGS = { rpc: 'rpcAddr', raft: 'raft.bindAddr', http: 'httpAddr' } as const;

/** What `kv health check` must say; ADDRESS is the victim's entry in `cluster.peers`. */
const CAUSES = {
  rpc: /critical: .* can't reach n\d at its RPC address ADDRESS .* rpcAddr .* firewall/,
  raft: /is not responding to the leader.* Raft address ADDRESS reaches its raft\.bindAddr/,
  http: /^n\d\tADDRESS\tunreachable/m,
};

const SAMPLES = new Set(['rpcAddr is wrong, on the leader', 'rpcAddr is closed, on a follower']);

/** Forwards one address to another, as NAT does. */
class Firewall {
  readonly #sockets = new Set<Socket>();
  readonly #server = createServer((socket) => this.#accept(socket));
  readonly #from: string;
  readonly #to: string;
  #isSilent = false;

  constructor(from: string, to: string) {
    this.#from = from;
    this.#to = to;
  }

  async open(): Promise<void> {
    this.#isSilent = false;
    if (!this.#server.listening) await once(this.#server.listen(parseAddress(this.#from)), 'listening');
  }

  silence(): void {
    this.#isSilent = true;
    for (const socket of this.#sockets) socket.unpipe();
  }

  close(): void {
    this.#server.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #accept(client: Socket): void {
    const { host = '', port } = parseAddress(this.#to);
    const node = connect(port, host);
    for (const [one, other] of [
      [client, node],
      [node, client],
    ] as const) {
      this.#sockets.add(one.setNoDelay());
      one.on('error', () => one.destroy());
      one.on('close', () => {
        this.#sockets.delete(one);
        other.destroy();
      });
      if (!this.#isSilent) one.pipe(other);
    }
  }
}

async function restartOn(cluster: Cluster, id: string, port: Port, address: string): Promise<void> {
  await cluster.stop(id);
  cluster.reload(id, (file) => withValueAt(file, SETTINGS[port].split('.'), address) as object);
  cluster.start(id);
  await cluster.waitFor(`${id} listens`, () => cluster.logs(id).join().includes(`"${id} listens"`));
}

async function makeLeader(cluster: Cluster, to: string): Promise<void> {
  await cluster.waitFor(`${to} leads`, async () => {
    const leader = await cluster.leader();
    if (leader !== to) await cluster.http.call(cluster.url(leader), 'POST', '/cluster/transfer', { to });
    return leader === to;
  });
}

/** The victim is the first endpoint, since it knows the least about its fault. */
function checkHealth({ t, cluster, victims }: Scene) {
  const endpoints = [...new Set([...victims, ...cluster.ids])].map((id) => cluster.addresses(id).http);
  return kv(t, endpoints.join(), ['health', 'check']);
}

async function expectFollowersToExplain({ t, cluster }: Scene, leader: string): Promise<void> {
  const cause = `can't reach its leader ${leader} at the RPC address ${cluster.addresses(leader).rpc}`;
  const { http } = cluster;
  const checks = cluster.ids
    .filter((id) => id !== leader)
    .map(async (id) => {
      const url = cluster.url(id);
      const isUnready = async () =>
        JSON.stringify((await http.call(url, 'GET', '/readyz')).body).includes(cause);
      await cluster.waitFor(`${id} is not ready`, isUnready);
      const answers = [http.call(url, 'GET', '/health'), http.set(url, 'k', 'v'), http.get(url, 'k')];
      for (const { status, body } of await Promise.all(answers))
        t.true(status === 503 && JSON.stringify(body).includes(cause), JSON.stringify(body));
    });
  await Promise.all(checks);
}

function describeMistake(port: Port, fault: Fault, on: 'the leader' | 'a follower'): Mistake {
  const title = `${SETTINGS[port]} is ${fault}`;
  let firewall: Firewall | undefined;
  return {
    title,
    on,
    isSample: SAMPLES.has(`${title}, on ${on}`),
    // The victim must keep its role on a busy machine.
    options: { raft: { electionTimeout: ['1s', '2s'] }, settings: { http: { requestTimeout: '2s' } } },
    async make(scene) {
      const { t, cluster, writer } = scene;
      const id = scene.victims[0]!;
      const [other = ''] = await freeAddresses(1);
      await restartOn(cluster, id, port, other);
      if (fault !== 'wrong') {
        firewall = new Firewall(cluster.addresses(id)[port], other);
        t.teardown(() => firewall?.close());
        await firewall.open();
        await cluster.ready();
      }
      // A node that gets no Raft messages can't be handed the leadership.
      const leads = on === 'the leader' && !(port === 'raft' && fault === 'wrong');
      if (leads) await makeLeader(cluster, id);
      if (fault === 'silent') firewall?.silence();
      else firewall?.close();
      if (leads && port === 'rpc') await expectFollowersToExplain(scene, id);
      if (leads && port === 'raft') {
        // A leader opens its own connections, so the cluster serves until another node leads.
        await writer.waitForWrites(10);
        await restartOn(cluster, id, port, other);
      }
    },
    cause: CAUSES[port],
    async readReport(scene, id) {
      const { code, stdout, stderr } = await checkHealth(scene);
      const report = `${String(stdout)}${stderr}`.replaceAll(scene.cluster.addresses(id)[port], 'ADDRESS');
      return code === 1 ? report : '';
    },
    async remedy(scene) {
      const { cluster } = scene;
      const id = scene.victims[0]!;
      await (firewall?.open() ?? restartOn(cluster, id, port, cluster.addresses(id)[port]));
      await cluster.ready();
      await cluster.waitFor('the cluster is healthy', async () => (await checkHealth(scene)).code === 0);
    },
  };
}

testMistakes(
  (['rpc', 'raft', 'http'] as const).flatMap((port) =>
    (['wrong', 'closed', ...(port === 'rpc' ? (['silent'] as const) : [])] as const).flatMap((fault) => [
      describeMistake(port, fault, 'the leader'),
      describeMistake(port, fault, 'a follower'),
    ]),
  ),
  isFullMatrix,
);
