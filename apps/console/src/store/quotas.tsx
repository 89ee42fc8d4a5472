/** The quotas of prefixes, and how much of each is used. */

import { formatSize } from '../../../../api/format/format-size.js';
import type { Alarm } from '../../../../api/observability.js';
import type { QuotasResponse } from '../../../../api/types.js';
import { call } from '../api.js';
import { Banner, UnknownBanner } from '../cluster/banners.js';
import { ActionButton, Field, PolledAlert, submitTo } from '../components.js';
import { count } from '../format.js';
import { useAction, usePolled } from '../hooks.js';
import { escapeKey } from '../keys/escapes.js';
import { Loading, plural, PrefixLink } from '../keys/parts.js';
import { confirmPrefix, WildcardNotice } from '../keys/wildcard.js';
import { type Column, Gauge, Records } from './tables.js';

const POLL_MS = 2_000;
const BANNER_POLL_MS = 10_000;
const WARNING_SHARE = 0.8;
const MIB = 1024 * 1024;

type Quota = QuotasResponse['quotas'][number];

/** Without limits, it removes the quota. */
async function setQuota(body: Pick<Quota, 'prefix' | 'keysMax' | 'bytesMax'>): Promise<string> {
  await call('auth/quotas', { method: 'PUT', body });
  return 'Done.';
}

/** An empty field removes that limit. */
function askAboutDropped(before: Quota, after: Pick<Quota, 'keysMax' | 'bytesMax'>): string | undefined {
  const ask = (limit: string): string =>
    `Also remove the limit of ${limit} from ${escapeKey(before.prefix)}? To keep it, enter it ` + 'again.';
  if (after.keysMax === 0 && before.keysMax !== undefined) return ask(plural(before.keysMax, 'key'));
  return after.bytesMax === 0 && before.bytesMax !== undefined ? ask(formatSize(before.bytesMax)) : undefined;
}

/** The usage of a prefix is known only once it has a quota. A limit of 0 is none. */
function askAboutRoom(
  before: Quota | undefined,
  after: Pick<Quota, 'prefix' | 'keysMax' | 'bytesMax'>,
): string | undefined {
  const { prefix, keysMax = 0, bytesMax = 0 } = after;
  const mayBeFull = (max: number, used = Infinity): boolean => max > 0 && used >= max;
  const limits = [
    ...(mayBeFull(keysMax, before?.keys) ? [plural(keysMax, 'key')] : []),
    ...(mayBeFull(bytesMax, before?.bytes) ? [formatSize(bytesMax)] : []),
  ];
  if (limits.length === 0) return undefined;
  const reason = before === undefined ? 'If it already uses that much,' : 'It already uses that much, so';
  return (
    `Limit ${escapeKey(prefix)} to ${limits.join(' and ')}? ${reason} writes that need more ` +
    'space will be rejected immediately.'
  );
}

export function Quotas() {
  const polled = usePolled((signal) => call<QuotasResponse>('auth/quotas', { signal }), POLL_MS);
  const { value, error, refresh } = polled;
  const action = useAction(refresh);
  const columns: readonly Column<Quota>[] = [
    { name: 'Prefix', render: ({ prefix }) => <PrefixLink prefix={prefix} /> },
    { name: 'Keys', render: (quota) => <Usage used={quota.keys} max={quota.keysMax} format={count} /> },
    {
      name: 'Size',
      render: (quota) => <Usage used={quota.bytes} max={quota.bytesMax} format={formatSize} />,
    },
    {
      name: '',
      class: 'actions',
      render: ({ prefix }) => (
        <ActionButton
          class="danger"
          action={action}
          question={`Remove the quota for ${escapeKey(prefix)}? Its keys are not affected.`}
          work={() => setQuota({ prefix })}
        >
          Remove
        </ActionButton>
      ),
    },
  ];
  const submit = submitTo((field, form) =>
    action.run(async () => {
      const [keysMax, bytesMax] = [Number(field('keys')), Math.ceil(Number(field('mib')) * MIB)];
      if (keysMax === 0 && bytesMax === 0) return 'Nothing was changed: enter at least one limit.';
      const limits = { prefix: field('prefix'), keysMax, bytesMax };
      if (!confirmPrefix(limits.prefix)) return 'Nothing was changed.';
      const before = value?.quotas.find(({ prefix }) => prefix === limits.prefix);
      for (const question of [before && askAboutDropped(before, limits), askAboutRoom(before, limits)])
        if (question !== undefined && !confirm(question)) return 'Nothing was changed.';
      const message = await setQuota(limits);
      form.reset();
      return message;
    }),
  );
  return (
    <>
      <h1>Quotas</h1>
      <PolledAlert error={error} />
      {value === undefined && error === undefined && <Loading what="quotas" />}
      {value?.quotas.length === 0 && <p class="empty">No quotas are set.</p>}
      {value !== undefined && value.quotas.length > 0 && (
        <Records columns={columns} rows={value.quotas} identify={({ prefix }) => prefix} />
      )}
      {value?.quotas.map(({ prefix }) => (
        <WildcardNotice key={prefix} prefix={prefix} />
      ))}
      <h2 class="quota-title">Set a quota</h2>
      <form class="fields" onSubmit={submit} data-unsaved="the quota you entered">
        <Field label="Prefix" name="prefix" placeholder="app/" required />
        <Field label="Max keys" name="keys" type="number" min="1" placeholder="no limit" />
        <Field label="Max MiB" name="mib" type="number" min="0.001" step="any" placeholder="no limit" />
        <button type="submit" disabled={action.isBusy}>
          Save
        </button>
      </form>
    </>
  );
}

/** For the overview. A quota of bytes refuses writes before its last byte is used. */
export function QuotaBanner({ alarms }: { readonly alarms: readonly Alarm[] }) {
  const { value, error } = usePolled(
    (signal) => call<QuotasResponse>('auth/quotas', { signal }),
    BANNER_POLL_MS,
  );
  const [first, ...others] = (value?.quotas ?? []).filter(
    ({ keys, keysMax = Infinity, bytes: used, bytesMax = Infinity }) =>
      Math.max(keys / keysMax, used / bytesMax) >= WARNING_SHARE,
  );
  // A large write may have been refused far below the limit.
  const title = first
    ? `The quota for ${escapeKey(first.prefix)} is full or nearly full.`
    : alarms.find(({ type }) => type === 'quota-full')?.message;
  if (title === undefined)
    return error === undefined ? null : <UnknownBanner title="Could not load quota usage." error={error} />;
  return (
    <Banner level="warning" title={title}>
      {others.length > 0 && `The same applies to ${plural(others.length, 'other')}.`}
      <p class="muted">
        A full quota rejects writes that need more space. <a href="#/quotas">See the quotas</a>
      </p>
    </Banner>
  );
}

interface UsageProps {
  readonly used: number;
  readonly max: number | undefined;
  readonly format: (value: number) => string;
}

function Usage({ used, max, format }: UsageProps) {
  if (max === undefined)
    return (
      <>
        {format(used)} <span class="muted">(no limit)</span>
      </>
    );
  const share = used / max;
  return (
    <Gauge share={share} level={share >= 1 ? 'bad' : share >= WARNING_SHARE ? 'warning' : undefined}>
      {format(used)}{' '}
      <span class="muted">
        of {format(max)}, {share >= 1 ? 'full' : `${Math.floor(share * 100)} %`}
      </span>
    </Gauge>
  );
}
