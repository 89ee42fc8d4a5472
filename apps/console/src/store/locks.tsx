/** Who holds each lock, and who waits for it. */

import type { LockContender, LocksResponse, LockSummary } from '../../../../api/inspection/locks.js';
import { call } from '../api.js';
import { Field, PolledAlert, submitTo } from '../components.js';
import { age, count, dateTime } from '../format.js';
import { goTo, linkTo, type Route, usePolled } from '../hooks.js';
import { Escaped, KeyLink, Loading } from '../keys/parts.js';
import { WildcardNotice } from '../keys/wildcard.js';
import { useReadableClause } from '../rights.js';
import { type Column, formatTimeLeft, Pager, Records } from './tables.js';

/** Longer than for other pages, since the node has to search for the locks. */
const POLL_MS = 3_000;
const WAITERS_SHOWN = 5;

export function Locks({ route }: { readonly route: Route }) {
  const prefix = route.params.get('prefix') ?? '';
  const cursor = route.params.get('cursor') ?? '';
  return (
    <>
      <h1>Locks</h1>
      <form
        class="fields"
        role="search"
        onSubmit={submitTo((field) => goTo('locks', { prefix: field('prefix') }))}
      >
        <Field label="Locks with prefix" name="prefix" defaultValue={prefix} key={prefix} />
        <button type="submit">Show</button>
      </form>
      <WildcardNotice prefix={prefix} />
      <LockList key={`${cursor} ${prefix}`} prefix={prefix} cursor={cursor} />
    </>
  );
}

function LockList({ prefix, cursor }: { readonly prefix: string; readonly cursor: string }) {
  const { value, error } = usePolled(
    (signal) => call<LocksResponse>('locks', { query: { prefix, cursor }, signal }),
    POLL_MS,
  );
  const readable = useReadableClause();
  if (value === undefined) return error ? <PolledAlert error={error} /> : <Loading what="locks" />;
  const { locks, complete } = value;
  return (
    <>
      <PolledAlert error={error} />
      {!complete && (
        <p class="notice">
          <strong>Locks may be missing:</strong> there are too many keys to search them all. Enter{' '}
          {prefix === '' ? 'the prefix of your locks' : 'a longer prefix'}.
        </p>
      )}
      {locks.length === 0 ? (
        <p class="empty">
          No {cursor !== '' && 'more '}locks{prefix !== '' && ' with this prefix'}
          {readable}
          {!complete && ' were found'}.
        </p>
      ) : (
        <Records columns={COLUMNS} rows={locks} identify={({ kind, name }) => `${kind} ${name}`} />
      )}
      <Pager page="locks" params={{ prefix }} cursor={cursor} next={value.cursor} />
      <p class="muted">
        Locks and elections that use a single key on a lease are listed under <a href="#/leases">leases</a>.
      </p>
    </>
  );
}

const COLUMNS: readonly Column<LockSummary>[] = [
  {
    name: 'Lock',
    render: ({ name, kind, holder }) => (
      <>
        <KeyLink name={holder.key ?? name} text={name} />{' '}
        <span class="tag">{kind === 'sdk' ? 'SDK' : 'etcd'}</span>
      </>
    ),
  },
  {
    name: 'Holder',
    render: (lock) => (
      <>
        <Contender contender={lock.holder} />
        <Since lock={lock} />
      </>
    ),
  },
  {
    name: 'Time left',
    class: 'number',
    render: ({ holder: { ttlLeftMs } }) => (ttlLeftMs === undefined ? 'no limit' : formatTimeLeft(ttlLeftMs)),
  },
  { name: 'Waiting', render: (lock) => <Waiters lock={lock} /> },
];

/** The key of an etcd lock is written when its client begins to wait, not when it gets the lock. */
function Since({ lock: { kind, holder } }: { readonly lock: LockSummary }) {
  const { created, createRevision = '' } = holder;
  const verb = kind === 'sdk' ? 'acquired' : 'requested';
  if (created === undefined)
    return (
      <small class="line">
        {verb} at revision {createRevision}, before the start of the history
      </small>
    );
  return (
    <small class="line" title={`revision ${createRevision}`}>
      {verb} {age(created)}, <time dateTime={created}>{dateTime(created)}</time>
    </small>
  );
}

function Waiters({ lock: { waiters, waiterCount } }: { readonly lock: LockSummary }) {
  if (waiterCount === 0) return <span class="muted">nobody</span>;
  const shown = waiters.slice(0, WAITERS_SHOWN);
  return (
    <ol class="waiters">
      {shown.map((waiter, at) => (
        <li key={at}>
          <Contender contender={waiter} />
        </li>
      ))}
      {waiterCount > shown.length && <li class="muted">and {count(waiterCount - shown.length)} more</li>}
    </ol>
  );
}

function Contender({ contender: { key, name, lease } }: { readonly contender: LockContender }) {
  const isUnknown = [name, lease].every((known) => known === undefined);
  if (isUnknown) return key === undefined ? <>a client</> : <KeyLink name={key} />;
  return (
    <span class="contender">
      {name !== undefined && <Escaped text={name} isValue />}
      {lease !== undefined && <a href={linkTo('leases', { id: lease })}>lease {lease}</a>}
    </span>
  );
}
