/** `kv reclaim`: lets the members give disk space back, one after the other. */

import { setTimeout as delay } from 'node:timers/promises';
import { formatSize } from '../../../api/format/format-size.js';
import { OPERATIONS } from '../../../api/operations/table.js';
import {
  RECLAIM_STEPS,
  type DataPart,
  type ReclaimResponse,
  type ReclaimStep,
} from '../../../api/reclaim.js';
import { EXIT, confirm, type Context, type YesFlag } from '../context.js';
import { getFromAny } from '../http.js';
import { print, printable, warn, write } from '../output.js';

const POLL_MS = 250;
/** A long step is printed again after this time. */
const REPEAT_MS = 5_000;

const PART_NAMES: Readonly<Record<DataPart, string>> = {
  state: 'its state',
  snapshots: 'snapshots',
  log: 'its log',
  'set-aside': 'set-aside-* folders',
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
  // Asks every member first, so that no data is discarded unless all of them support the command.
  const sizes: string[] = [];
  for (const id of ids) sizes.push(`${printable(id)} (${formatSize((await call(context, id)).bytes)})`);
  await write(process.stderr, describeLosses(sizes, flags));
  if (flags.yes !== true) await confirm(context, 'Discard this data?');
  const nodes = [];
  for (const id of ids) nodes.push(await reclaimOn(context, id, flags));
  const rows = nodes.map(({ id, bytesBefore, bytes }) => [
    id,
    ...[bytesBefore, bytes].map((size) => (format === 'table' ? formatSize(size) : size)),
  ]);
  await print(format, [{ nodes }], ['node', 'before', 'after'], rows);
  return nodes.some(({ problems }) => problems.length > 0) ? EXIT.error : EXIT.done;
}

function describeLosses(sizes: readonly string[], { keepHistory }: ReclaimFlags): string {
  const history = [
    '- the change history, except at most the latest 8 MiB. Reads of older',
    '  revisions will fail, as will watches that start there. To keep the history,',
    '  pass --keep-history.',
  ];
  return [
    `To free disk space on ${sizes.join(', ')}, each node will discard:`,
    ...(keepHistory === true ? [] : history),
    '- older snapshots, and the log before its new snapshot. A member that is down',
    '  or far behind will then need a full snapshot.',
    'Keys and backups are not affected, and the nodes keep serving.\n',
  ].join('\n');
}

async function reclaimOn(context: Context, id: string, { keepHistory }: ReclaimFlags) {
  let shown: { readonly step: ReclaimStep; readonly atMs: number } | undefined;
  for (let status = await call(context, id, { keepHistory }); ; status = await call(context, id)) {
    if (status.run === null) throw new Error(`${id} restarted while reclaiming space; run the command again`);
    const { step, bytesBefore, problems, kept = [] } = status.run;
    if (step === 'done') {
      for (const { part, bytes, reason } of kept)
        warn(`${id} still uses ${formatSize(bytes)} in ${PART_NAMES[part]}: ${reason}`);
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
        ? `purging deleted keys (${unpurgedKeys} left)`
        : `trimming the history (${formatSize(historyBytes)})`,
    snapshot: 'replacing the snapshots and log with a new snapshot',
    state: 'compacting the state',
  };
  const number = `${RECLAIM_STEPS.indexOf(step) + 1} of ${RECLAIM_STEPS.length}`;
  return `step ${number}, ${formatSize(bytes)} in use: ${texts[step]}`;
}

/** Asks a member for the state of its run. A request with a body starts a run. */
async function call(context: Context, id: string, body?: object): Promise<ReclaimResponse> {
  const path = OPERATIONS.reclaim.path.replace('{id}', encodeURIComponent(id));
  return (await getFromAny(context, path, body)) as ReclaimResponse;
}
