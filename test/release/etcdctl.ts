/** Runs etcdctl, and makes what it prints comparable. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { waitFor } from '../support/wait-for.js';

/**
 * A command of etcdctl, as one types it. `<lease>` stands for the lease that was granted last,
 * `<revision>` for the revision in the last JSON output, and `<next>` for the one after it.
 */
export interface Step {
  readonly args: readonly string[];
  readonly input?: string;
  /** The command is stopped after this many lines, once the steps of `meanwhile` have ended. */
  readonly until?: number;
  readonly meanwhile?: readonly Step[];
}

const STEP_MS_MAX = 90_000;
/** The default of 2 s includes the login, whose password takes longer to hash on a busy machine. */
const DIAL_TIMEOUT = '--dial-timeout=30s';

/** The working directory of etcdctl, which overwrites existing files. */
const directory = mkdtempSync(path.join(tmpdir(), 'quorumkv-etcdctl-'));
process.once('exit', () => rmSync(directory, { recursive: true, force: true }));

let lastLease = '';
let lastRevision = '';

/** The output and exit code of a step, without the log of etcdctl, which reports retries. */
export async function runStep(endpoints: readonly string[], step: Step): Promise<readonly string[]> {
  const args = step.args.map((arg) =>
    arg
      .replace('<lease>', lastLease)
      .replace('<revision>', lastRevision)
      .replace('<next>', String(Number(lastRevision) + 1)),
  );
  const child = spawn('etcdctl', ['--endpoints', endpoints.join(','), DIAL_TIMEOUT, ...args], {
    cwd: directory,
    env: { PATH: process.env['PATH'], ETCDCTL_API: '3' },
    timeout: STEP_MS_MAX,
    killSignal: 'SIGKILL',
  });
  const ended = once(child, 'close');
  let text = '';
  for (const output of [child.stdout, child.stderr])
    output.setEncoding('utf8').on('data', (piece: string) => (text += piece));
  child.stdin.end(step.input ?? '');
  const others: string[] = [];
  for (const other of step.meanwhile ?? []) others.push(...(await runStep(endpoints, other)));
  const { until } = step;
  if (until !== undefined) {
    const description = `etcdctl ${args.join(' ')} prints ${until} lines`;
    await waitFor(description, () => text.split('\n').length > until, STEP_MS_MAX);
    child.kill('SIGTERM');
  }
  const [code] = (await ended) as [number | null];
  lastRevision = /^\{"header":.*?"revision":(\d+)/m.exec(text)?.[1] ?? lastRevision;
  lastLease = /^lease (\w+) granted/m.exec(text)?.[1] ?? lastLease;
  const lines = text.split('\n').filter((line) => line !== '' && !line.startsWith('{"level":'));
  const exit = step.until === undefined ? [`exit code ${code ?? 'none'}`] : [];
  return [`$ etcdctl ${step.args.join(' ')}`, ...lines, ...exit, ...others];
}

const REVISION = /(revision"?|Revision" :|revision\s)([: ]*)(\d+)/gi;

/**
 * The two products number revisions, members and leases differently. A revision is replaced by its
 * rank among all printed ones, an id by the order of its first appearance.
 */
export function comparable(lines: readonly string[], addresses: readonly string[]): readonly string[] {
  const revisions = new Set<number>();
  for (const line of lines)
    for (const [, , , digits] of line.matchAll(REVISION)) revisions.add(Number(digits));
  const ranks = new Map([...revisions].sort((a, b) => a - b).map((revision, at) => [revision, at]));
  const ids = new Map<string, string>();
  const idOf = (digits: string): string => {
    // Some are printed with leading zeros.
    const id = digits.replace(/^0+/, '');
    if (!ids.has(id)) ids.set(id, `<id ${ids.size}>`);
    return ids.get(id) ?? '';
  };
  const addressOf = new Map(addresses.map((address, at) => [address, `<address ${at}>`]));
  return lines.map((line) => {
    let text = line.replace(
      REVISION,
      (_, name: string, space: string, digits: string) =>
        `${name}${space}r${ranks.get(Number(digits)) ?? ''}`,
    );
    for (const [address, name] of addressOf) text = text.replaceAll(address, name);
    // Any member may answer.
    text = text.replace(/("member_id":|"MemberID" : )\d+/g, '$1<member>');
    return text
      .replace(
        /("(?:cluster_id|ID|id|lease|leader)":)(\d{6,})/g,
        (_, name: string, id: string) => name + idOf(BigInt(id).toString(16)),
      )
      .replace(
        /("(?:ClusterID|ID|Lease|Leader)" : )(\d{6,})/g,
        (_, name: string, id: string) => name + idOf(BigInt(id).toString(16)),
      )
      .replace(/\b[0-9a-f]{10,16}\b/g, idOf)
      .replace(/("raft_term":|"RaftTerm" : )\d+/g, '$1<term>')
      .replace(/took = \S+/g, 'took = <time>')
      .replace(/^<id \d+>, started/, '<member>, started')
      .replace(/remaining\(\d+s\)/g, 'remaining(<time>)')
      .replace(/^.*\r/s, '')
      .replace(/(Throughput is|took|Stddev is) [\d.]+/g, '$1 <number>');
  });
}
