/** The stages of a write, from the servers' histograms before and after a run. */

import { PATHS } from '../../api/paths.js';
import { ask, type Cluster, type ClusterNode } from '../systems/cluster.js';
import { percent, tableHead, tableRow } from '../report/format.js';
import { histogramsIn, merge, since, timesOf, type Histogram, type Times } from './metrics.js';

const STAGES = 'kv_write_stage_seconds';
const REQUESTS = 'kv_http_request_duration_seconds';
const FSYNC = 'kv_log_sync_duration_seconds';

/** The stages of writes on the leader, with the server's names. */
export interface WriteTimes {
  /** Consecutive, except `sync`, which runs in parallel with `replicate`. */
  readonly stages: readonly { readonly stage: string; readonly times: Times }[];
  /** The whole request, from the parsed header to the answer. */
  readonly request: Times;
  /** Writing one batch of the log to a follower's disk; undefined without followers. */
  readonly followerSync: Times | undefined;
}

interface Scrape {
  readonly leader: string;
  readonly followers: readonly string[];
}

/**
 * Reads the histograms; the returned function reads them again and returns the difference.
 * Undefined if there is none.
 */
export async function trackStages(
  { nodes }: Cluster,
  leader: ClusterNode,
): Promise<() => Promise<WriteTimes | undefined>> {
  const scrape = async (): Promise<Scrape> => {
    const metricsOf = async (node: ClusterNode): Promise<string> => (await ask(node, PATHS.metrics)).text;
    const followers = nodes.filter(({ id }) => id !== leader.id);
    const [own, ...others] = await Promise.all([leader, ...followers].map(metricsOf));
    return { leader: own ?? '', followers: others };
  };
  const before = await scrape();
  return async () => writeTimes(before, await scrape());
}

export function writeTimes(before: Scrape, after: Scrape): WriteTimes | undefined {
  const between = (early: string, late: string, name: string): Map<string, Histogram> => {
    const old = histogramsIn(early, name);
    return new Map(
      [...histogramsIn(late, name)].map(([labels, now]) => [labels, since(old.get(labels), now)]),
    );
  };
  const requests = between(before.leader, after.leader, REQUESTS).get(`method="POST",route="${PATHS.set}"`);
  const request = requests && timesOf(requests);
  if (request === undefined) return undefined;
  const stages = [...between(before.leader, after.leader, STAGES)].flatMap(([labels, histogram]) => {
    const times = timesOf(histogram);
    return times === undefined ? [] : [{ stage: /stage="([^"]*)"/.exec(labels)?.[1] ?? labels, times }];
  });
  const syncs = after.followers.flatMap((text, at) => {
    return [...between(before.followers[at] ?? '', text, FSYNC).values()];
  });
  const followerSyncs = merge(syncs);
  return { stages, request, followerSync: followerSyncs && timesOf(followerSyncs) };
}

/** As shown in tables. */
const TITLES: Readonly<Record<string, string>> = {
  queue: 'waiting for the previous batch (queue)',
  sync: "on the leader's disk, fsync included (sync)",
  replicate: 'until a majority has it: network, disks of followers, commit (replicate)',
  apply: 'applied, response created (apply)',
};

/** Stages that run in parallel with others, and don't add to the total. */
const PARALLEL_STAGES = ['sync'];

interface Row {
  readonly what: string;
  readonly times: Times | undefined;
  readonly meanMs: number;
  readonly isParallel: boolean;
}

function rows({ stages, request, followerSync }: WriteTimes): Row[] {
  const sequence = stages.filter(({ stage }) => !PARALLEL_STAGES.includes(stage));
  const restMs = sequence.reduce((left, { times }) => left - times.meanMs, request.meanMs);
  const row = (what: string, times: Times, isParallel: boolean): Row => {
    return { what, times, meanMs: times.meanMs, isParallel };
  };
  return [
    ...stages.map(({ stage, times }) => row(TITLES[stage] ?? stage, times, PARALLEL_STAGES.includes(stage))),
    ...(followerSync === undefined
      ? []
      : [row("one batch on a follower's disk, fsync included", followerSync, true)]),
    { what: 'the rest: parse, check, propose, reply', times: undefined, meanMs: restMs, isParallel: false },
    row('the whole request in the server', request, false),
  ];
}

/** A Markdown table of one run. */
export function stagesTable(times: WriteTimes): string[] {
  return [
    ...tableHead(['stage', 'mean ms', 'p50 ms', 'p99 ms', 'share of the mean']),
    ...rows(times).map(({ what, times: own, meanMs, isParallel }) => {
      const share = isParallel ? 'beside' : percent(meanMs / times.request.meanMs);
      return tableRow([
        what,
        meanMs.toFixed(2),
        own?.p50Ms.toFixed(2) ?? '',
        own?.p99Ms.toFixed(2) ?? '',
        share,
      ]);
    }),
  ];
}
