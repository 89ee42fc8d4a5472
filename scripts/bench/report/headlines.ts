/** The README's table of figures. It quotes rows of docs/performance.md, so the two agree. */

import { tableHead, tableRow } from './format.js';

/** A section of docs/performance.md, the first cell of a row there, and its title in the README. */
export const HEADLINES = [
  ['etcd', 'get, 64 callers', "get by etcd's client, 64 callers"],
  ['etcd', 'put, 64 callers', "put by etcd's client, 64 callers"],
  ['etcd', 'keys listed, of 10,000 with 1 KiB', "keys listed repeatedly by etcd's client"],
  ['etcd', 'keep-alive of leases, 64 callers', "leases renewed by etcd's client"],
  ['etcd', 'get by HTTP (etcd: gRPC), 64 callers', 'get by plain HTTP, 64 callers'],
  ['etcd', 'put by HTTP (etcd: gRPC), 64 callers', 'set by plain HTTP, 64 callers'],
  ['secured', 'get, 64 callers', 'get by the SDK, 64 callers'],
  ['secured', 'set, 64 callers', 'set by the SDK, 64 callers'],
  ['secured', 'set, one at a time', 'set by the SDK, one at a time'],
  ['secured', 'set, one at a time, in the first 5 s', 'the same, in the first 5 s of a cluster'],
  ['queues', 'enqueue with data', 'jobs enqueued with their data'],
  ['queues', 'complete with data and a counter', 'jobs completed with their data'],
] as const;

/** Its last cell is the memory of both systems. */
const MEMORY_ROW = 'put, 64 callers';

type QuotedSection = (typeof HEADLINES)[number][0];

/** A work that was not measured is left out. */
export function quoteHeadlines(readSection: (section: QuotedSection) => string): string {
  const findRow = (section: QuotedSection, work: string) =>
    readSection(section)
      .split('\n')
      .map((line) => line.split(/ *\| */).slice(1, -1))
      .find(([first]) => first === work);
  const lines = HEADLINES.flatMap(([section, work, title]) => {
    const [, ours, theirs, ratio] = findRow(section, work) ?? [];
    const peer = section === 'queues' ? 'BullMQ' : 'etcd';
    if (ratio === undefined) return [];
    return tableRow([title, `${ours}/s`, `${peer}: ${theirs}/s`, ratio.replace(/\*| \(.*/g, '')]);
  });
  const memory = findRow('etcd', MEMORY_ROW)?.at(-1)?.split(' / ');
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
