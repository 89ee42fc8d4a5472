/** `kv slow` and `kv top --by prefix`. */

import {
  PREFIXES_LIMIT,
  type PrefixesResponse,
  describeMissingNodes,
} from '../../../api/inspection/prefixes.js';
import {
  SLOW_CALLS_LIMIT,
  type SlowCallsResponse,
  tabulateSlowCalls,
} from '../../../api/inspection/slow-calls.js';
import { PATHS } from '../../../api/paths.js';
import type { Context } from '../context.js';
import { getFromAny } from '../http.js';
import { print, printable, warn, write } from '../output.js';
import { listTenants } from './tenants.js';

export async function top(context: Context, options: { by?: string; depth?: number; limit?: number }) {
  const { by, depth, limit = PREFIXES_LIMIT } = options;
  if (by !== 'prefix' && depth !== undefined) throw new Error('--depth requires --by prefix');
  if (by !== 'prefix') return listTenants(context, options);
  const path = `${PATHS.clusterPrefixes}?limit=${limit}&depth=${depth ?? 1}`;
  const { prefixes, ...missing } = (await getFromAny(context, path)) as PrefixesResponse;
  const rows = prefixes.map((one) => [
    one.prefix || '(none)',
    one.operationsPerSecond,
    { bytes: one.bytesPerSecond },
  ]);
  await print(context.format, prefixes, ['prefix', 'ops/s', 'bytes/s'], rows);
  if (context.format === 'table')
    await write(process.stdout, 'These are estimates, from a sample of the calls of the last 5 seconds.\n');
  describeMissingNodes(missing).forEach(warn);
}

export async function listSlowCalls(context: Context, { limit = SLOW_CALLS_LIMIT }: { limit?: number }) {
  const { format } = context;
  const report = (await getFromAny(context, `${PATHS.clusterSlowCalls}?limit=${limit}`)) as SlowCallsResponse;
  const formatTime = (time: string) =>
    format === 'table' ? new Date(time).toTimeString().slice(0, 8) : time;
  for (const { node, message, remedy } of format === 'json' ? [] : (report.findings ?? []))
    if (format === 'table') await write(process.stdout, `${printable(message)} ${remedy}\n\n`);
    else await print(format, [], [], [['finding', node, message]]);
  if (format === 'json') await print(format, [report], [], []);
  else
    for (const { kind, title, head, rows } of tabulateSlowCalls(report, formatTime)) {
      if (format === 'table') await write(process.stdout, `${kind === 'call' ? '' : '\n'}${title}\n`);
      const shown = format === 'table' ? rows : rows.map((row) => [kind, ...row]);
      if (rows.length > 0) await print(format, [], head, shown, ['turn wait', 'limit wait', 'ops', 'count']);
    }
  describeMissingNodes(report).forEach(warn);
}
