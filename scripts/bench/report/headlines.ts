/** The README's table of figures. It quotes rows of docs/performance.md, so the two agree. */

import { tableHead, tableRow } from './format.js';

/** A section of docs/performance.md, the first cell of a row there, and its title in the README. */
export const HEADLINES = [
  ['etcd', 'get over HTTP, 64 callers', 'get over HTTP, 64 callers'],
  ['etcd', 'put over HTTP, 64 callers', 'set over HTTP, 64 callers'],
  ['etcd', 'put, 64 callers', 'put over gRPC, 64 callers'],
  ['secured', 'set, 64 callers', 'set from Node.js, 64 callers'],
  ['secured', 'set, one at a time', 'set from Node.js, one at a time'],
] as const;

/** The row of the failover table whose gaps the README shows. */
const QUOTED_FAULT = 'the leader is killed';

/** Its last cell is the memory of both systems. */
const MEMORY_ROW = 'put, 64 callers';

type QuotedSection = (typeof HEADLINES)[number][0] | 'failover';

/** A row that was not measured is left out. */
export function quoteHeadlines(readSection: (section: QuotedSection) => string): string {
  const findRow = (section: QuotedSection, work: string) =>
    readSection(section)
      .split('\n')
      .map((line) => line.split(/ *\| */).slice(1, -1))
      .find(([first]) => first === work);
  const dropRange = (cell: string): string => cell.replace(/\*| \(.*/g, '');
  const lines = HEADLINES.flatMap(([section, work, title]) => {
    const [, ours, theirs, ratio] = findRow(section, work) ?? [];
    if (ratio === undefined) return [];
    return tableRow([title, `${ours}/s`, `${theirs}/s`, dropRange(ratio)]);
  });
  const memory = findRow('etcd', MEMORY_ROW)?.at(-1)?.split(' / ');
  if (memory !== undefined)
    lines.push(tableRow(['memory per node under write load', `${memory[0]} MiB`, `${memory[1]} MiB`, '']));
  const gaps = findRow('failover', QUOTED_FAULT)?.slice(1, 3);
  if (gaps !== undefined) lines.push(tableRow([`failover when ${QUOTED_FAULT}`, ...gaps.map(dropRange), '']));
  return ['', ...tableHead(['3 nodes each, fsync on', 'quorumkv', 'etcd', 'ratio']), ...lines, '', ''].join(
    '\n',
  );
}
