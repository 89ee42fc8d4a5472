/** `npm run bench -- accepts`: how long new connections wait at a busy node. */

import { get } from 'node:http';
import { KVClient } from 'quorumkv-client';
import { PATHS } from '../../../api/paths.js';
import { quorumkv, startProduct, type Cluster } from '../../launcher/cluster.js';
import { runBenchmark } from '../command.js';
import { benchCommand, positive } from '../load/options.js';
import { integer, tableHead, tableRow } from '../report/format.js';
import { medianOf, rangeText, spreadOf } from '../report/spread.js';

const MINUTES_MAX = 10;
const WRITERS = 8;
const KEYS_PER_WRITE = 500;

interface Wait {
  readonly ms: number;
  /** The load that the node has served meanwhile. It depends less on the speed of the machine. */
  readonly writes: number;
}

function probeOnNewConnection(address: string): Promise<void> {
  return new Promise((resolve, reject) => {
    get(`http://${address}${PATHS.readyz}`, { agent: false }, (response) => {
      response.resume().on('end', resolve);
    }).on('error', reject);
  });
}

/** Opens all connections at once, and waits until each has the answer to its probe. */
async function measureWait(cluster: Cluster, connections: number): Promise<Wait> {
  const { http } = await cluster.leader();
  const kv = new KVClient({ endpoints: `http://${http}`, timeoutMs: 60_000, autoPipeline: false });
  const load = { writes: 0, isRunning: true };
  const write = async (writer: number): Promise<void> => {
    const transaction = kv.atomic();
    for (let at = 0; at < KEYS_PER_WRITE; at += 1) transaction.set(`${writer}/${at}`, 'value');
    await transaction.commit();
    load.writes += 1;
  };
  const writers = Array.from({ length: WRITERS }, (_, writer) => writer);
  // The node is busy only once each writer has its connection, and sends its next write.
  const firstWrites = writers.map(write);
  const writing = firstWrites.map(async (first, writer) => {
    await first;
    while (load.isRunning) await write(writer);
  });
  await Promise.all(firstWrites);
  const [startMs, writesBefore] = [performance.now(), load.writes];
  const probing = Promise.all(Array.from({ length: connections }, () => probeOnNewConnection(http)))
    .then(() => ({ ms: performance.now() - startMs, writes: load.writes - writesBefore }))
    .finally(() => (load.isRunning = false));
  const [wait] = await Promise.all([probing, ...writing]).finally(() => kv.close());
  return wait;
}

const describe = (values: readonly number[]): string =>
  `${integer(medianOf(values))}${rangeText(spreadOf(values), integer)}`;

const options = benchCommand('bench -- accepts', 'New connections at a busy node, by http.acceptors.')
  .option('--connections <n>', 'connections that are opened at once', positive, 200)
  .option('--rounds <n>', 'rounds, in each of which both settings are measured', positive, 5)
  .parse()
  .opts<{ readonly connections: number; readonly rounds: number; readonly dir: string }>();

await runBenchmark(MINUTES_MAX, async (signal) => {
  const nodes: { readonly acceptors: boolean; readonly cluster: Cluster; readonly waits: Wait[] }[] = [];
  try {
    for (const acceptors of [true, false]) {
      const product = quorumkv(undefined, { http: { acceptors } });
      nodes.push({ acceptors, cluster: await startProduct(product, 1, options.dir, signal), waits: [] });
    }
    for (let round = 0; round < options.rounds; round += 1)
      for (const { cluster, waits } of nodes) {
        signal.throwIfAborted();
        waits.push(await measureWait(cluster, options.connections));
      }
    const head = ['http.acceptors', `ms until ${options.connections} are answered`, 'writes meanwhile'];
    const rows = nodes.map(({ acceptors, waits }) =>
      tableRow([
        `${acceptors}`,
        describe(waits.map(({ ms }) => ms)),
        describe(waits.map(({ writes }) => writes)),
      ]),
    );
    console.log([...tableHead(head), ...rows].join('\n'));
    return 0;
  } finally {
    await Promise.all(nodes.map(({ cluster }) => cluster.stop()));
  }
});
