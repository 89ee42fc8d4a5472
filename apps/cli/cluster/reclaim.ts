/** `kv reclaim`: lets the members give disk space back, one after the other. */

import { setTimeout as delay } from 'node:timers/promises';
import { OPERATIONS } from '../../../api/operations/table.js';
import {
  RECLAIM_STEPS,
  type DataPart,
  type ReclaimResponse,
  type ReclaimStep,
} from '../../../api/reclaim.js';
import { EXIT, confirm, type Context, type YesFlag } from '../context.js';
import { callAny } from '../http.js';
import { describeSize, print, printable, warn, write } from '../output.js';

const POLL_MS = 250;
/** A long step is printed again after this time. */
const REPEAT_MS = 5_000;

const PART_NAMES: Readonly<Record<DataPart, string>> = {
  state: 'its state',
  snapshots: 'snapshots',
  log: 'its log',
  'set-aside': 'the folders set-aside-*',
  other: 'other files',
};

interface ReclaimFlags extends YesFlag {
  readonly keepHistory?: true;
}

/** Exits with 1 if a node could not give all of the space back. */
export async function reclaim(
  context: Context,
  named: readonly string[],
  flags: ReclaimFlags,
): Promise<number> {
  const { client, format, signal } = context;
  const ids = named.length > 0 ? named : (await client.cluster.members({ signal })).map(({ id }) => id);
  // No member gives anything up unless all of them support the command.
  const sizes: string[] = [];
  for (const id of ids) sizes.push(`${printable(id)} (${describeSize((await call(context, id)).bytes)})`);
  await write(process.stderr, describeLosses(sizes, flags));
  if (flags.yes !== true) await confirm(context, 'Give that up?');
  const nodes = [];
  for (const id of ids) nodes.push(await reclaimOn(context, id, flags));
  const rows = nodes.map(({ id, bytesBefore, bytes }) => [
    id,
    ...[bytesBefore, bytes].map((size) => (format === 'table' ? describeSize(size) : size)),
  ]);
  await print(format, [{ nodes }], ['node', 'before', 'after'], rows);
  return nodes.some(({ problems }) => problems.length > 0) ? EXIT.error : EXIT.done;
}

function describeLosses(sizes: readonly string[], { keepHistory }: ReclaimFlags): string {
  const history = [
    '- the history of changes, except its newest 8 MiB at most. Reads of older',
    '  revisions then fail, and so do watches that start there. With --keep-history,',
    '  it stays.',
  ];
  return [
    `To free disk space on ${sizes.join(', ')}, each node gives up:`,
    ...(keepHistory === true ? [] : history),
    '- its older snapshots, and the log before a new one. A member that is down or',
    '  far behind then needs a whole snapshot.',
    'Keys and backups stay, and the nodes go on serving.\n',
  ].join('\n');
}

async function reclaimOn(context: Context, id: string, { keepHistory }: ReclaimFlags) {
  let shown: { readonly step: ReclaimStep; readonly atMs: number } | undefined;
  for (let status = await call(context, id, { keepHistory }); ; status = await call(context, id)) {
    if (status.run === null) throw new Error(`${id} has restarted meanwhile; run the command again`);
    const { step, bytesBefore, problems, kept = [] } = status.run;
    if (step === 'done') {
      for (const { part, bytes, reason } of kept)
        warn(`${id} keeps ${describeSize(bytes)} in ${PART_NAMES[part]}: ${reason}`);
      for (const problem of problems) warn(`${id}: ${problem}`);
      return { id, bytesBefore, bytes: status.bytes, problems, kept };
    }
    if (step !== shown?.step || performance.now() - shown.atMs >= REPEAT_MS) {
      warn(`${id}: ${describeStep(step, status)}`);
      shown = { step, atMs: performance.now() };
    }
    await delay(POLL_MS, undefined, { signal: context.signal });
  }
}

function describeStep(step: ReclaimStep, { bytes, unpurgedKeys, historyBytes }: ReclaimResponse): string {
  const texts: Readonly<Record<ReclaimStep, string>> = {
    history:
      unpurgedKeys > 0
        ? `removing deleted keys, of which ${unpurgedKeys} are left`
        : `cutting the history, which has ${describeSize(historyBytes)}`,
    snapshot: 'replacing the snapshots and the log by a new snapshot',
    state: 'compacting the state',
  };
  const number = `${RECLAIM_STEPS.indexOf(step) + 1} of ${RECLAIM_STEPS.length}`;
  return `step ${number}, at ${describeSize(bytes)}: ${texts[step]}`;
}

/** Asks a member for the state of its run. A request with a body starts a run. */
async function call(context: Context, id: string, body?: object): Promise<ReclaimResponse> {
  const path = OPERATIONS.reclaim.path.replace('{id}', encodeURIComponent(id));
  const unsupported = "its release can't give disk space back on request; upgrade it to 0.8.0 or later";
  return (await callAny(context, path, { body, unsupported })) as ReclaimResponse;
}
