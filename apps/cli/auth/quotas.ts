/** `kv auth quotas` and `kv auth quota`. */

import { quote } from 'shlex';
import type { QuotasResponse } from '../../../api/types/auth.js';
import { formatSizeBytes } from '../../../api/units.js';
import { EXIT, type Context, type YesFlag } from '../context.js';
import { print, warn } from '../output.js';
import { applyChange, commandWords, type Effect } from './apply-change.js';

type Quota = QuotasResponse['quotas'][number];

interface Limits {
  readonly keysMax?: number | undefined;
  readonly bytesMax?: number | undefined;
}

/** A limit of `none` is `Infinity`. */
interface QuotaFlags extends YesFlag {
  readonly keys?: number;
  readonly bytes?: number;
  readonly delete?: true;
}

export async function listQuotas({ client, format, signal }: Context, only?: string): Promise<number> {
  const all = await client.auth.quotas({ signal });
  const quotas = all.filter(({ prefix }) => prefix === (only ?? prefix));
  if (only !== undefined && quotas.length === 0) {
    warn(`${quote(only)} has no quota`);
    return EXIT.notFound;
  }
  const rows = quotas.map((quota) => [
    ...[quota.prefix, quota.keys, quota.keysMax, { bytes: quota.bytes }, { bytes: quota.bytesMax }],
    // Scripts rely on the columns of plain text.
    ...(format === 'table' ? [describeUse(quota)] : []),
  ]);
  await print(format, [{ quotas }], ['prefix', 'keys', 'max keys', 'bytes', 'max bytes', 'used'], rows);
  return EXIT.done;
}

/**
 * The used share of keys or of bytes, whichever is higher. It is rounded down, so that only a full
 * quota looks full.
 */
function describeUse({ keys, keysMax = Infinity, bytes, bytesMax = Infinity }: Quota): string {
  const share = Math.max(keys / keysMax, bytes / bytesMax);
  return share >= 1 ? 'full' : `${Math.floor(share * 100)} %`;
}

export async function setQuota(context: Context, prefix: string, flags: QuotaFlags): Promise<void> {
  const { client, signal } = context;
  if ((flags.keys ?? flags.bytes ?? flags.delete) === undefined)
    throw new Error('pass --keys, --bytes or --delete; to view the quota, use kv auth quotas');
  const before = (await client.auth.quotas({ signal })).find((quota) => quota.prefix === prefix);
  const kept = flags.delete === true ? undefined : before;
  const keysMax = flags.keys ?? kept?.keysMax ?? Infinity;
  const bytesMax = flags.bytes ?? kept?.bytesMax ?? Infinity;
  const limits = { ...(keysMax < Infinity && { keysMax }), ...(bytesMax < Infinity && { bytesMax }) };
  const effect = findEffect(prefix, before, limits);
  await applyChange(context, flags.delete === true ? { yes: true } : flags, effect, () =>
    client.auth.setQuota(prefix, limits, { signal }),
  );
}

function findEffect(prefix: string, before: Limits | undefined, after: Limits): Effect | undefined {
  const name = quote(prefix);
  const isDeleted = after.keysMax === undefined && after.bytesMax === undefined;
  if (before === undefined)
    return {
      report: isDeleted ? `${name} has no quota` : `created a quota of ${describeLimits(after)} for ${name}`,
    };
  const dropped = describeLimits({
    keysMax: after.keysMax === undefined ? before.keysMax : undefined,
    bytesMax: after.bytesMax === undefined ? before.bytesMax : undefined,
  });
  if (dropped === '') return undefined;
  const restored = { keysMax: after.keysMax ?? before.keysMax, bytesMax: after.bytesMax ?? before.bytesMax };
  const undo = [commandWords('quota', [prefix], toOptions(restored))];
  return isDeleted
    ? {
        question: `Delete the quota for ${name} (${dropped})?`,
        report: `deleted the quota for ${name} (${dropped})`,
        undo,
      }
    : { report: `removed the limit of ${dropped} from ${name}`, undo };
}

function describeLimits({ keysMax, bytesMax }: Limits): string {
  return [
    ...(keysMax === undefined ? [] : [`${keysMax} ${keysMax === 1 ? 'key' : 'keys'}`]),
    ...(bytesMax === undefined ? [] : [formatSizeBytes(bytesMax)]),
  ].join(' and ');
}

function toOptions({ keysMax, bytesMax }: Limits): string[] {
  return [
    ...(keysMax === undefined ? [] : ['--keys', String(keysMax)]),
    ...(bytesMax === undefined ? [] : ['--bytes', formatSizeBytes(bytesMax)]),
  ];
}
