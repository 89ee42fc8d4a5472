/** The README's table of figures. It quotes rows of docs/performance.md, so the two agree. */

import { tableHead, tableRow } from './format.js';

/** The first cell of a row in docs/performance.md, its title in the README, and the peer. */
export const HEADLINES = [
  ['get, 64 callers', 'get by the SDK, 64 callers', 'etcd'],
  ['set, 64 callers', 'set by the SDK, 64 callers', 'etcd'],
  ['set, one at a time', 'set by the SDK, one at a time', 'etcd'],
  ['set, one at a time, in the first 5 s', 'the same, in the first 5 s of a cluster', 'etcd'],
  ['enqueue with data', 'jobs enqueued with their data', 'BullMQ'],
  ['complete with data and a counter', 'jobs completed with their data', 'BullMQ'],
  ['put, 64 callers', "put by etcd's API, 64 callers", 'etcd'],
  ['keys listed, of 10,000 with 1 KiB', "keys listed by etcd's API", 'etcd'],
  ['keep-alive of leases, 64 callers', "leases renewed by etcd's API", 'etcd'],
] as const;

/** Its last cell is the memory of both systems. */
const MEMORY_ROW = 'put, 64 callers';

/** Of rows with the same title, the first counts. A work that was not measured is left out. */
export function quoteHeadlines(page: string): string {
  const rows = page.split('\n').map((line) => line.split(/ *\| */).slice(1, -1));
  const findRow = (work: string) => rows.find(([first]) => first === work);
  const lines = HEADLINES.flatMap(([work, title, peer]) => {
    const [, ours, theirs, ratio] = findRow(work) ?? [];
    if (ratio === undefined) return [];
    return tableRow([title, `${ours}/s`, `${peer}: ${theirs}/s`, ratio.replace(/\*| \(.*/g, '')]);
  });
  const memory = findRow(MEMORY_ROW)?.at(-1)?.split(' / ');
  if (memory !== undefined)
    lines.push(tableRow(['memory of a node under puts', `${memory[0]} MiB`, `etcd: ${memory[1]} MiB`, '']));
  return [
    '',
    ...tableHead(['3 nodes each, fsync on', 'quorumkv', 'compared with', 'ratio']),
    ...lines,
    '',
    '',
  ].join('\n');
}
