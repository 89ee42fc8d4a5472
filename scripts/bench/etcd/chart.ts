/** Draws the ratios to etcd as SVG: a bar for the median of each work, and a line for its range. */

import type { Row } from './measurements.js';

const WIDTH = 760;
const TOP = 64;
const ROW_HEIGHT = 24;
const BAR_HEIGHT = 16;
/** The titles end, and the ratios stand, to the left of the bars. */
const TITLE_END = 270;
const LEFT = 320;
const RIGHT = WIDTH - 24;
/** One large ratio must not flatten the others; a longer bar ends in an arrow. */
const RATIO_MAX = 3;
const FASTER = '#2a6f97';
const SLOWER = '#d9a441';

const text = (x: number, y: number, content: string, attributes: string): string =>
  `<text x="${x}" y="${y}" ${attributes}>${content}</text>`;

const line = (x1: number, y1: number, x2: number, y2: number, colour: string): string =>
  `<line x1="${x1}" y1="${y1}" x2="${x2}" y2="${y2}" stroke="${colour}"/>`;

export function drawChart(rows: readonly Row[]): string {
  const scale = Math.min(RATIO_MAX, Math.ceil(Math.max(2, ...rows.map(({ ratio }) => ratio.max))));
  const toX = (ratio: number): number => Math.round(LEFT + ((RIGHT - LEFT) * Math.min(ratio, scale)) / scale);
  const bottom = TOP + rows.length * ROW_HEIGHT;
  const grid = Array.from({ length: 2 * scale + 1 }, (_, at) => at / 2).flatMap((ratio) => [
    line(toX(ratio), TOP, toX(ratio), bottom, '#ddd'),
    text(toX(ratio), bottom + 16, `${ratio}×`, 'text-anchor="middle" fill="#555"'),
  ]);
  const bars = rows.flatMap(({ work, ratio: { median, min, max } }, at) => {
    const y = TOP + (at + 0.5) * ROW_HEIGHT;
    const [top, colour] = [y - BAR_HEIGHT / 2, median >= 1 ? FASTER : SLOWER];
    return [
      text(TITLE_END, y + 4, work.title, 'text-anchor="end"'),
      text(LEFT - 8, y + 4, median.toFixed(2), 'text-anchor="end" font-weight="bold"'),
      `<rect x="${LEFT}" y="${top}" width="${toX(median) - LEFT}" height="${BAR_HEIGHT}" fill="${colour}"/>`,
      ...(median > scale
        ? [`<path d="M${RIGHT} ${top}l10 ${BAR_HEIGHT / 2}l-10 ${BAR_HEIGHT / 2}z" fill="${colour}"/>`]
        : []),
      line(toX(min), y, toX(max), y, '#111'),
    ];
  });
  return [
    `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${bottom + 28}" font-family="sans-serif" font-size="12">`,
    '<rect width="100%" height="100%" fill="white"/>',
    text(16, 22, 'Throughput of quorumkv relative to etcd', 'font-size="15" font-weight="bold"'),
    text(
      16,
      40,
      'Longer is faster. A bar is the ratio of the medians, and its line the range of the rounds.',
      'fill="#555"',
    ),
    ...grid,
    ...bars,
    line(toX(1), TOP - 4, toX(1), bottom, '#111'),
    text(toX(1), TOP - 8, 'etcd', 'text-anchor="middle" font-weight="bold"'),
    '</svg>',
    '',
  ].join('\n');
}
