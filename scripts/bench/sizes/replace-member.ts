/** `--replace`: three nodes under steady writes replace a member, and take a backup meanwhile. */

import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { PATHS } from '../../../api/paths.js';
import { messageOf } from '../command.js';
import { integer, mebibytes } from '../report/format.js';
import { MeasuredNode, checkCount } from './measured-node.js';
import { scatteredKey, setKeys, type KeySet } from './scattered-keys.js';

const WRITERS = 8;
const WRITE_PAUSE_MS = 20;
const POLL_MS = 100;

/** Overwrites keys until `work` is done. Plain requests, since the SDK would repeat failed ones. */
async function writeDuring({ node }: MeasuredNode, { keys, size }: KeySet, work: () => Promise<void>) {
  const tally = { writes: 0, failures: 0, longestMs: 0 };
  const ended = new AbortController();
  const write = async (): Promise<void> => {
    while (!ended.signal.aborted) {
      const key = scatteredKey(Math.floor(Math.random() * keys));
      const body = JSON.stringify({ key, value: 'v'.repeat(size) });
      const startMs = performance.now();
      const failure = await fetch(`http://${node.http}${PATHS.set}`, { method: 'POST', body })
        .then(async (response) => {
          const answer = await response.text();
          return response.ok ? undefined : answer;
        })
        .catch(messageOf);
      tally.writes += 1;
      if (failure !== undefined) {
        if (tally.failures === 0) console.log(`the first failed write: ${failure}`);
        tally.failures += 1;
      }
      tally.longestMs = Math.max(tally.longestMs, performance.now() - startMs);
      await delay(WRITE_PAUSE_MS);
    }
  };
  await Promise.all([work().finally(() => ended.abort()), ...Array.from({ length: WRITERS }, write)]);
  return tally;
}

/** Resolves with its size. `fetch` would wait only five minutes for the snapshot. */
async function downloadBackup({ node }: MeasuredNode, signal: AbortSignal): Promise<number> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(`http://${node.http}${PATHS.snapshot}`, { signal }, resolve).on('error', reject);
  });
  if (response.statusCode !== 200) throw new Error(`no backup: ${await text(response)}`);
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) bytes += chunk.length;
  return bytes;
}

/** Resolves with whether there was neither an election nor a failed write. */
export async function replaceMember(
  set: KeySet,
  settings: object,
  directory: string,
  signal: AbortSignal,
): Promise<boolean> {
  const first = await MeasuredNode.start('node1', settings, directory, signal);
  const others: MeasuredNode[] = [];
  const join = async (id: string): Promise<MeasuredNode> => {
    const { lastApplied } = await first.status();
    const cluster = { name: 'bench', join: [first.node.rpc] };
    const member = await MeasuredNode.start(id, { ...settings, cluster }, directory, signal);
    others.push(member);
    await member.waitUntilReady(lastApplied);
    while (!(await first.client.cluster.members()).some((one) => one.id === id && one.voter))
      await delay(POLL_MS, undefined, { signal });
    return member;
  };
  try {
    await first.waitUntilReady();
    const members = [first, await join('node2'), await join('node3')];
    await setKeys(first.client, set);
    console.log(`three nodes have ${integer(set.keys)} keys; replacing a member ...`);
    const { term, leaderId } = await first.status();
    const lost = leaderId === 'node3' ? 'node2' : 'node3';
    const leader = members[Number(leaderId?.at(-1)) - 1] ?? first;
    const startMs = performance.now();
    let backupBytes = 0;
    const { writes, failures, longestMs } = await writeDuring(first, set, async () => {
      await members[Number(lost.at(-1)) - 1]?.node.process.kill();
      await first.client.cluster.removeMember(lost);
      const [member, bytes] = await Promise.all([join('node4'), downloadBackup(leader, signal)]);
      checkCount(await member.countOwnKeys(), set.keys);
      backupBytes = bytes;
    });
    const elections = (await first.status()).term - term;
    console.log(
      `${integer(set.keys)} keys: a new member and a backup of ${mebibytes(backupBytes)} MiB took ` +
        `${integer((performance.now() - startMs) / 1000)} s, with ${elections} elections; ` +
        `${failures} of ${integer(writes)} writes failed, and the slowest took ${integer(longestMs)} ms`,
    );
    return elections === 0 && failures === 0;
  } finally {
    await Promise.all([first, ...others].map((node) => node.stop()));
  }
}
