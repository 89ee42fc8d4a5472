/**
 * The first part of `npm run test:etcd`: the same commands of etcdctl on three nodes of etcd
 * and of quorumkv, one list after the other; prints what differs.
 */

import { tmpdir } from 'node:os';
import { startProduct, type Product } from '../../bench/systems/cluster.js';
import { etcd, quorumkvAsEtcd } from '../../bench/systems/etcd.js';
import { comparable, run, type Step } from './etcdctl.js';
import { LISTS, LONG_LISTS } from './steps.js';

async function outputs(product: Product, lists: readonly (readonly [string, readonly Step[]])[]) {
  const cluster = await startProduct(product, 3, tmpdir());
  try {
    // The leader first: some commands are for it alone.
    const leader = await cluster.leader();
    const others = cluster.nodes.filter((node) => node !== leader);
    const endpoints = [leader, ...others].map(({ http }) => http);
    const known = [leader, ...others].flatMap(({ http, raft, id }) => [http, raft, id]);
    const printed = new Map<string, readonly string[]>();
    for (const [name, steps] of lists) {
      const lines: string[] = [];
      for (const step of steps) lines.push(...(await run(endpoints, step)));
      printed.set(name, comparable(lines, known));
    }
    return printed;
  } finally {
    await cluster.stop();
  }
}

/** The output of the commands for which the two sides differ. */
function differences(theirs: readonly string[], ours: readonly string[]): readonly string[] {
  const commands = (lines: readonly string[]): string[][] => {
    const parts: string[][] = [];
    for (const line of lines) {
      if (line.startsWith('$ ')) parts.push([]);
      parts.at(-1)?.push(line);
    }
    return parts;
  };
  const [left, right] = [commands(theirs), commands(ours)];
  return left.flatMap((expected, at) => {
    const found = right[at] ?? [];
    // Endpoints answer in any order.
    if ([...expected].sort().join('\n') === [...found].sort().join('\n')) return [];
    return [
      expected[0] ?? '',
      ...expected.slice(1).map((line) => `  etcd:     ${line}`),
      ...found.slice(1).map((line) => `  quorumkv: ${line}`),
    ];
  });
}

const wanted = process.argv.slice(2);
const lists = Object.entries(LISTS).filter(([name]) =>
  wanted.length === 0 ? !LONG_LISTS.includes(name) : wanted.includes(name),
);
const theirs = await outputs(etcd, lists);
const ours = await outputs(process.env['COMPARE_WITH'] === 'etcd' ? etcd : quorumkvAsEtcd, lists);
for (const [name, steps] of lists) {
  const found = differences(theirs.get(name) ?? [], ours.get(name) ?? []);
  console.log(
    `${name}: ${steps.length} commands, ${found.length === 0 ? 'the same output' : 'these differ:'}`,
  );
  for (const line of found) console.log(`  ${line}`);
  if (found.length > 0) process.exitCode = 1;
}
