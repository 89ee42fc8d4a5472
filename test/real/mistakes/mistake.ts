/**
 * Runs a table of an operator's mistakes on real nodes, while a client writes. Either the cluster
 * goes on serving, or something names the cause, and the test follows the remedy. In both cases,
 * every acknowledged write must be on every node after a restart.
 */

import test, { type ExecutionContext } from 'ava';
import { Cluster, type ClusterOptions } from '../../support/cluster.js';
import { Writer } from './writer.js';

export type Victims = 'a single node' | 'the leader' | 'a follower' | 'all nodes';

export interface Scene {
  readonly t: ExecutionContext;
  readonly cluster: Cluster;
  readonly writer: Writer;
  /** The ids of the nodes that the mistake hits. */
  readonly victims: readonly string[];
}

export interface Mistake {
  readonly title: string;
  readonly on: Victims;
  /** `npm run test:long` runs only these rows. */
  readonly isSample?: boolean;
  /** Default: a few bytes. */
  readonly valueBytes?: number;
  readonly options?: ClusterOptions;
  /** Called before the first start. */
  readonly configure?: (cluster: Cluster) => void;
  readonly make: (scene: Scene) => Promise<void>;
  /** What must be reported about each victim. Absent: no node may end. */
  readonly cause?: RegExp;
  /** Where the cause must appear, such as in the health check. Default: the node's output. */
  readonly readReport?: (scene: Scene, id: string) => Promise<string>;
  /** Does what the report says. Afterwards, all nodes must run. */
  readonly remedy?: (scene: Scene) => Promise<void>;
}

/** @param isFullMatrix the test file imports it, since that puts it on the list of a release */
export function testMistakes(mistakes: readonly Mistake[], isFullMatrix: boolean): void {
  for (const mistake of mistakes)
    if (isFullMatrix || mistake.isSample === true)
      test.serial(`${mistake.title}, on ${mistake.on}`, (t) => runMistake(t, mistake));
}

async function runMistake(t: ExecutionContext, mistake: Mistake): Promise<void> {
  const { cause, readReport = readOutput } = mistake;
  const cluster = await Cluster.create({ nodes: mistake.on === 'a single node' ? 1 : 3, ...mistake.options });
  t.teardown(() => cluster.close());
  mistake.configure?.(cluster);
  cluster.startAll();
  await cluster.ready(cluster.ids);
  const writer = new Writer(cluster, mistake.valueBytes);
  t.teardown(() => writer.stop());
  await writer.waitForWrites(10);
  const scene = { t, cluster, writer, victims: await chooseVictims(cluster, mistake.on) };

  await mistake.make(scene);
  if (cause !== undefined)
    for (const id of scene.victims)
      await cluster.waitFor(`${id} reports ${cause}`, async () => cause.test(await readReport(scene, id)));
  await mistake.remedy?.(scene);
  await cluster.ready(cluster.ids);
  await writer.waitForWrites(5);
  await writer.stop();

  await Promise.all(cluster.ids.map(async (id) => t.is(await cluster.stop(id), 0, cluster.logs(id).at(-1))));
  cluster.startAll();
  await cluster.ready(cluster.ids);
  for (const id of cluster.ids) t.deepEqual(await writer.findMissing(id), [], `the writes that ${id} lacks`);
}

function readOutput({ cluster }: Scene, id: string): Promise<string> {
  return Promise.resolve(cluster.logs(id).join('\n'));
}

async function chooseVictims(cluster: Cluster, victims: Victims): Promise<readonly string[]> {
  const leader = await cluster.leader();
  if (victims === 'the leader') return [leader];
  return victims === 'a follower' ? cluster.ids.filter((id) => id !== leader).slice(0, 1) : cluster.ids;
}
