/** The tables of `docs/operations/regions.md`, each of which follows a comment with its name. */

import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { CONTINENT, type Layout, type Region, regionsOf, WITH_LEARNER, WORLD } from './layouts.js';
import type { Loss, Operation, RaftKeys } from './regional-cluster.js';
import { causesElection, inCluster, measureLatency, measureOutage, median, type Placement } from './runs.js';

/** Its first row is the head. */
export type Table = readonly (readonly string[])[];

const PAGE = path.join(import.meta.dirname, '../../../../../docs/operations/regions.md');
const OPERATIONS: readonly Operation[] = ['write', 'linearizable', 'lease', 'stale'];
const OPERATION_NAMES = ['write', 'linearizable read', 'lease read', 'stale read'];
/** Elections take a random time, so each loss is simulated this often. */
const RUNS = 25;
const HICCUP_MS = 800;
/** What the page recommends for three continents. */
const LONG_DISTANCE: RaftKeys = { electionTimeout: ['300ms', '1500ms'] };

const milliseconds = (ms: number): string => `${ms.toFixed(0)} ms`;
const seconds = (ms: number): string => (ms / 1000).toFixed(1);

/** One after the other, so that a failure leaves no run behind. */
export async function mapInTurn<Item, Result>(items: readonly Item[], run: (item: Item) => Promise<Result>) {
  const results: Result[] = [];
  for (const item of items) results.push(await run(item));
  return results;
}

/** A row for each region, whose clients all work at the same time. */
function latencyRows(placement: Placement, clients: readonly Region[]): Promise<Table> {
  return inCluster(placement, 1, (cluster) =>
    Promise.all(
      clients.map(async (client) => {
        const latencies = await Promise.all(OPERATIONS.map((one) => measureLatency(cluster, client, one)));
        return [placement.leader, client, ...latencies.map(milliseconds)];
      }),
    ),
  );
}

async function latencyTable(layout: Layout, raft: RaftKeys, leaders = regionsOf(layout)): Promise<Table> {
  const rows = await mapInTurn(leaders, (leader) => latencyRows({ layout, leader, raft }, regionsOf(layout)));
  return [['leader in', 'client in', ...OPERATION_NAMES], ...rows.flat()];
}

/** The median, the shortest and the longest outage. */
async function describeOutages(placement: Placement, loss: Loss, client: Region, runs: number) {
  const seeds = Array.from({ length: runs }, (_, at) => at + 1);
  const outages = await mapInTurn(seeds, (seed) =>
    inCluster(placement, seed, (cluster) => measureOutage(cluster, { lost: placement.leader, loss, client })),
  );
  return `${seconds(median(outages))} s (${seconds(Math.min(...outages))} to ${seconds(Math.max(...outages))})`;
}

/** The latency of writes beside the leader, before and after the loss of another region. */
async function otherRegionTable(): Promise<Table> {
  const cases = [CONTINENT, WORLD].flatMap((layout) =>
    regionsOf(layout)
      .slice(1)
      .map((lost) => ({ layout, lost })),
  );
  const rows = await mapInTurn(cases, ({ layout, lost }) =>
    inCluster({ layout, leader: 'East US' }, 1, async (cluster) => {
      const { term } = cluster;
      const before = await measureLatency(cluster, 'East US', 'write');
      cluster.lose(lost, 'silent');
      const lostAtMs = cluster.nowMs;
      const after = await measureLatency(cluster, 'East US', 'write');
      // Beyond raft.slowNodeTimeout, for which a silent node still counts as alive.
      await cluster.sleep(lostAtMs + 2_500 - cluster.nowMs);
      return [
        layout.name,
        lost,
        milliseconds(before),
        milliseconds(after),
        cluster.term > term ? 'yes' : 'no',
      ];
    }),
  );
  return [['layout', 'lost region', 'write before', 'write after', 'election'], ...rows];
}

const SETTINGS: readonly (readonly [name: string, layout: Layout, raft: RaftKeys])[] = [
  ['defaults', CONTINENT, {}],
  ['`slowNodeTimeout: 2s`', CONTINENT, { slowNodeTimeout: '2s' }],
  ['defaults', WORLD, {}],
  ['`electionTimeout: [300ms, 1500ms]`', WORLD, LONG_DISTANCE],
  ['`electionTimeout: [1s, 2s]`', WORLD, { electionTimeout: ['1s', '2s'] }],
];

async function leaderRegionTable(runs: number): Promise<Table> {
  const rows = await mapInTurn(SETTINGS, async ([name, layout, raft]) => {
    const [leader = 'East US', client = 'East US'] = regionsOf(layout);
    const placement = { layout, leader, raft };
    const outages = await mapInTurn(['killed', 'silent'] as const, (loss) =>
      describeOutages(placement, loss, client, runs),
    );
    const leaseRead = await inCluster(placement, 1, async (cluster) =>
      milliseconds(await measureLatency(cluster, leader, 'lease')),
    );
    const elections = await mapInTurn(['pause', 'silence'] as const, (fault) =>
      inCluster(placement, 1, async (cluster) =>
        (await causesElection(cluster, leader, fault, HICCUP_MS)) ? 'yes' : 'no',
      ),
    );
    return [layout.name, name, ...outages, leaseRead, ...elections];
  });
  const hiccups = ['pause', 'silence'].map((fault) => `election after a ${seconds(HICCUP_MS)} s ${fault}`);
  return [['layout', 'settings under `raft`', 'killed', 'silent', 'lease read', ...hiccups], ...rows];
}

export const TABLES: Readonly<Record<string, (runs: number) => Promise<Table>>> = {
  'one continent': () => latencyTable(CONTINENT, {}),
  'three continents': () => latencyTable(WORLD, LONG_DISTANCE),
  'loss of another region': otherRegionTable,
  "loss of the leader's region": leaderRegionTable,
  learner: () => latencyTable(WITH_LEARNER, {}, ['East US']),
};

const tablePattern = (name: string): RegExp => new RegExp(`(?<=<!-- simulated: ${name} -->\n\n)(?:\\|.*\n)+`);

export function readTable(name: string): Table {
  const [text = ''] = tablePattern(name).exec(readFileSync(PAGE, 'utf8')) ?? [];
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('| -'));
  return lines.map((line) =>
    line
      .slice(1, -1)
      .split('|')
      .map((cell) => cell.trim()),
  );
}

/** As the formatter writes it. */
export function formatTable([head = [], ...rows]: Table): string {
  const widths = head.map((name, at) => Math.max(name.length, ...rows.map((row) => row[at]?.length ?? 0)));
  return [head, widths.map((width) => '-'.repeat(width)), ...rows]
    .map((row) => `| ${row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join(' | ')} |\n`)
    .join('');
}

/** @param writesPage also replaces the tables in the page */
export async function printTables(print: (text: string) => void, writesPage: boolean): Promise<void> {
  for (const [name, simulate] of Object.entries(TABLES)) {
    const text = formatTable(await simulate(RUNS));
    print(`${name}\n\n${text}`);
    if (writesPage)
      writeFileSync(
        PAGE,
        readFileSync(PAGE, 'utf8').replace(tablePattern(name), () => text),
      );
  }
}
