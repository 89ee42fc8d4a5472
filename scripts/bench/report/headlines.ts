/** The README's table of figures. It quotes rows of docs/performance.md, so the two agree. */

import { tableHead, tableRow } from './format.js';

/** A section of docs/performance.md, the first cell of a row there, and its title in the README. */
export const HEADLINES = [
  ['etcd', 'get by HTTP, 64 callers', 'get by HTTP, 64 callers'],
  ['etcd', 'put by HTTP, 64 callers', 'set by HTTP, 64 callers'],
  ['etcd', 'get of 64 KiB by HTTP, 16 callers', 'get of 64 KiB by HTTP, 16 callers'],
  ['etcd', 'put by HTTP, one caller', 'set by HTTP, one at a time'],
  ['etcd', 'get, 64 callers', 'get by gRPC, 64 callers'],
  ['etcd', 'put, 64 callers', 'put by gRPC, 64 callers'],
  ['secured', 'set, 64 callers', 'set from Node.js, 64 callers'],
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
    if (ratio === undefined) return [];
    return tableRow([title, `${ours}/s`, `${theirs}/s`, ratio.replace(/\*| \(.*/g, '')]);
  });
  const memory = findRow('etcd', MEMORY_ROW)?.at(-1)?.split(' / ');
  if (memory !== undefined)
    lines.push(tableRow(['memory of a node under puts', `${memory[0]} MiB`, `${memory[1]} MiB`, '']));
  return ['', ...tableHead(['3 nodes each, fsync on', 'quorumkv', 'etcd', 'ratio']), ...lines, '', ''].join(
    '\n',
  );
}
