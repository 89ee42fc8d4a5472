/** Puts measured figures into their section of docs/performance.md, which the README quotes. */

import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../launcher/cluster.js';
import type { Origin } from './format.js';
import { quoteHeadlines } from './headlines.js';

/** Formatters ignore the text between them. */
export const MARKERS = ['<!-- prettier-ignore-start -->\n', '<!-- prettier-ignore-end -->'] as const;

/** The headings of the sections that have figures. */
export const SECTIONS = {
  failover: 'Failover',
  secured: 'What a Node.js program gets',
  plain: 'Without TLS and users',
  cold: "Calls that aren't warmed up",
  more: 'Transactions, listings and events',
  queues: 'Queues',
  bullmq: 'BullMQ on quorumkv',
  etcd: 'Compared with etcd',
  idle: 'An idle node, and a new one',
} as const;

type Section = keyof typeof SECTIONS;

/** The document with `block` between its markers; throws unless there is exactly one pair. */
export function withBlock(document: string, block: string): string {
  const [begin, end] = MARKERS;
  const [before = '', rest = '', ...more] = document.split(begin);
  const [, ...after] = rest.split(end);
  if (more.length > 0 || after.length !== 1) throw new Error('the document does not have the markers once');
  return [before, begin, block, end, ...after].join('');
}

/** The contents of both pages, by their paths in the project. */
export function renderPages(section: Section, block: string): Record<string, string> {
  const read = (file: string): string => readFileSync(path.join(ROOT, file), 'utf8');
  const parts = read('docs/performance.md').split(/^(?=## )/m);
  const indexOf = (name: Section) => parts.findIndex((part) => part.startsWith(`## ${SECTIONS[name]}\n`));
  const at = indexOf(section);
  const updated = parts.with(at, withBlock(parts[at] ?? '', block));
  const headlines = quoteHeadlines((name) => updated[indexOf(name)] ?? '');
  return {
    'README.md': withBlock(read('README.md'), headlines),
    'docs/performance.md': dropRepeatedMachine(updated.join('')),
  };
}

/** The page's introduction names its machine. Only a table from another machine names its own. */
function dropRepeatedMachine(page: string): string {
  const lines = page.split('\n');
  const first = lines.findIndex((line) => line.startsWith('The machine: '));
  return lines.filter((line, at) => at === first || line !== lines[first]).join('\n');
}

export function writeFiles(files: Readonly<Record<string, string>>): void {
  for (const [file, content] of Object.entries(files)) writeFileSync(path.join(ROOT, file), content);
}

/** One sentence for each run that has contributed, followed by its machine if that is new. */
export function describeOrigins(origins: readonly Origin[]): string[] {
  const sentences = origins.flatMap(({ date, command, machine }) => {
    const [host, versions] = machine.split(/; (?=quorumkv )/);
    const run = `Measured on ${date.slice(0, 10)} by \`${command}\``;
    return [versions === undefined ? `${run}.` : `${run}, with ${versions}.`, `The machine: ${host}.`];
  });
  return [...new Set(sentences)];
}

export function publishSection(section: Section, lines: readonly string[], origin: Origin): void {
  writeFiles(renderPages(section, ['', ...lines, '', ...describeOrigins([origin]), '', ''].join('\n')));
}
