/** The leases, a page at a time, and one lease with its keys. */

import { useState } from 'preact/hooks';
import { formatDuration } from '../../../../api/format/format-duration.js';
import type { LeasePageResponse, LeaseSummary } from '../../../../api/inspection/leases.js';
import type { DeletePrefixResponse, LeaseResponse } from '../../../../api/types.js';
import { ApiError, call } from '../api.js';
import { ActionButton, PolledAlert } from '../components.js';
import { count } from '../format.js';
import { goTo, linkTo, type Route, useAction, usePolled } from '../hooks.js';
import { KeyLink, Loading, plural } from '../keys/parts.js';
import { useRights } from '../rights.js';
import { type Column, formatTimeLeft, Gauge, Pager, Records } from './tables.js';

const POLL_MS = 2_000;
const LEASES_SHOWN = 50;
const KEYS_SHOWN = 100;
/** A node can't tell a registration from any other key on a lease. */
const REGISTRATIONS = 'A registration returns within seconds if its service is still running.';

export function Leases({ route }: { readonly route: Route }) {
  const id = route.params.get('id');
  const cursor = route.params.get('cursor') ?? '';
  if (id !== null) return <Lease key={id} id={id} />;
  return (
    <>
      <h1>Leases</h1>
      <LeaseList key={cursor} cursor={cursor} />
    </>
  );
}

function LeaseList({ cursor }: { readonly cursor: string }) {
  const query = { limit: LEASES_SHOWN, cursor: cursor === '' ? undefined : cursor };
  const { value, error } = usePolled(
    (signal) => call<LeasePageResponse>('leases', { query, signal }),
    POLL_MS,
  );
  const { readsAll } = useRights();
  if (value === undefined) return error ? <PolledAlert error={error} /> : <Loading what="leases" />;
  return (
    <>
      <PolledAlert error={error} />
      {value.leases.length === 0 ? (
        <p class="empty">
          No {cursor !== '' && 'more '}leases{!readsAll && ' with keys that you can read'}.
        </p>
      ) : (
        <Records columns={COLUMNS} rows={value.leases} identify={({ id }) => id} />
      )}
      <Pager page="leases" cursor={cursor} next={value.cursor} />
    </>
  );
}

/** As etcdctl prints it. */
const toHexId = (id: string): string =>
  BigInt(id)
    .toString(16)
    .padStart(id.startsWith('-') ? 0 : 16, '0');

const COLUMNS: readonly Column<LeaseSummary>[] = [
  {
    name: 'Lease',
    render: ({ id }) => (
      <>
        <a href={linkTo('leases', { id })}>{id}</a>
        <small class="line">hex {toHexId(id)}</small>
      </>
    ),
  },
  { name: 'Time left', render: (lease) => <TimeLeft lease={lease} /> },
  {
    name: 'Keys',
    render: ({ id, firstKeys, keyCount }) => (
      <ul>
        {firstKeys.map((key) => (
          <li key={key}>
            <KeyLink name={key} />
          </li>
        ))}
        {keyCount === 0 && <li class="muted">none</li>}
        {keyCount > firstKeys.length && (
          <li>
            <a class="muted" href={linkTo('leases', { id })}>
              and {count(keyCount - firstKeys.length)} more
            </a>
          </li>
        )}
      </ul>
    ),
  },
];

function TimeLeft({ lease: { ttlLeftMs, ttlMs } }: { readonly lease: Omit<LeaseResponse, 'keys'> }) {
  return (
    <Gauge share={ttlLeftMs / ttlMs}>
      {formatTimeLeft(ttlLeftMs)} <span class="muted">of {formatDuration(ttlMs)}</span>
    </Gauge>
  );
}

const pathOf = (id: string): string => `leases/${encodeURIComponent(id)}`;

async function readLease(id: string, signal: AbortSignal): Promise<LeaseResponse | 'ended'> {
  try {
    return await call<LeaseResponse>(pathOf(id), { signal });
  } catch (error) {
    if (error instanceof ApiError && error.code === 'lease-not-found') return 'ended';
    throw error;
  }
}

function Lease({ id }: { readonly id: string }) {
  const { value: lease, error } = usePolled((signal) => readLease(id, signal), POLL_MS);
  return (
    <>
      <h1>Lease {id}</h1>
      <PolledAlert error={error} />
      {lease === undefined && error === undefined && <Loading what="lease" />}
      {lease === 'ended' && <p class="empty">Lease not found. It may have expired or been revoked.</p>}
      {lease !== undefined && lease !== 'ended' && <LeaseDetail lease={lease} />}
      <p>
        <a href="#/leases">All leases</a>
      </p>
    </>
  );
}

function LeaseDetail({ lease }: { readonly lease: LeaseResponse }) {
  const { id, keys = [], keyCount } = lease;
  const [shown, setShown] = useState(KEYS_SHOWN);
  const { writesAny, mayWrite } = useRights();
  const action = useAction(() => goTo('leases', {}));
  const revoke = async (): Promise<string> => {
    const { deleted } = await call<DeletePrefixResponse>(pathOf(id), { method: 'DELETE' });
    return `Revoked lease ${id}, and deleted ${plural(deleted, 'key')}. ${REGISTRATIONS}`;
  };
  const question =
    `Revoke this lease and delete ${plural(keyCount, 'key')}? A client that holds a lock through ` +
    `it may not notice in time, and keep working. ${REGISTRATIONS}`;
  return (
    <>
      <dl class="lease-facts">
        <div>
          <dt>Time left</dt>
          <dd>
            <TimeLeft lease={lease} />
          </dd>
        </div>
        <div>
          <dt>Id in etcdctl</dt>
          <dd>{toHexId(id)}</dd>
        </div>
        <div>
          <dt>Keys</dt>
          <dd>{count(keyCount)}</dd>
        </div>
      </dl>
      {writesAny && keys.every(mayWrite) && (
        <ActionButton class="danger" action={action} question={question} work={revoke}>
          Revoke
        </ActionButton>
      )}
      {keys.length > 0 && (
        <Records columns={KEY_COLUMNS} rows={keys.slice(0, shown)} identify={(key) => key} />
      )}
      {keys.length > shown && (
        <button type="button" onClick={() => setShown(shown + KEYS_SHOWN)}>
          More
        </button>
      )}
    </>
  );
}

const KEY_COLUMNS: readonly Column<string>[] = [{ name: 'Key', render: (key) => <KeyLink name={key} /> }];
