import { Fragment, render } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { VitalsResponse } from '../../api/observability.js';
import type { ClusterStatusResponse } from '../../api/types.js';
import { Access } from './access/access.js';
import { type ApiError, call, setToken, token } from './api.js';
import { Overview } from './cluster/overview.js';
import { Events } from './events/events.js';
import { useRoute, usePolled } from './hooks.js';
import { Keys } from './keys/keys.js';
import { Members } from './members/members.js';
import { Field, submitTo } from './components.js';
import './style.css';

const STATUS_POLL_MS = 400;
const UNREACHABLE_POLL_MS = 1_000;

const PAGES = [
  ['overview', 'Overview'],
  ['keys', 'Keys'],
  ['events', 'Events'],
  ['members', 'Members'],
  ['access', 'Access'],
] as const;

function App() {
  const route = useRoute();
  const fetchStatus = (signal: AbortSignal) => call<ClusterStatusResponse>('cluster/status', { signal });
  const { value, error, refresh } = usePolled(fetchStatus, STATUS_POLL_MS);
  const status = useReachable(value);
  const [signIns, setSignIns] = useState(0);
  // These pages may be long, so they aren't rendered again for every status update.
  const page = useMemo(() => {
    if (route.page === 'keys') return <Keys route={route} signIns={signIns} />;
    if (route.page === 'events') return <Events route={route} />;
    return route.page === 'access' && <Access />;
  }, [route, signIns]);
  const isRefused = error?.code === 'unauthenticated' || error?.code === 'forbidden';
  // If a token is revoked, the page is only hidden, so that its input survives the next sign-in.
  const staysMounted = token() !== '' && status !== undefined;
  const signedIn = (): void => {
    setSignIns((before) => before + 1);
    refresh();
  };
  return (
    <>
      <header>
        <a href="#/overview">
          <strong>quorumkv</strong>
        </a>
        <nav aria-label="Pages">
          {PAGES.map(([page, name]) => (
            <a key={page} href={`#/${page}`} aria-current={route.page === page ? 'page' : undefined}>
              {name}
            </a>
          ))}
        </nav>
        {status && <span class="muted">{status.cluster}</span>}
        {!isRefused && token() !== '' && (
          <button
            type="button"
            onClick={() => {
              setToken('');
              refresh();
            }}
          >
            Sign out
          </button>
        )}
      </header>
      <main class={error ? 'outdated' : undefined}>
        {isRefused ? (
          <SignIn error={error} onDone={signedIn} />
        ) : (
          <UnreachableAlert error={error} status={status} />
        )}
        {(!isRefused || staysMounted) && (
          <div hidden={isRefused}>
            {status && route.page === 'overview' && <Overview status={status} />}
            {status && route.page === 'members' && <Members status={status} />}
            {page}
          </div>
        )}
      </main>
    </>
  );
}

/** Without a leader, the status does not say which members are up, so the node asks them. */
function useReachable(status: ClusterStatusResponse | undefined): ClusterStatusResponse | undefined {
  const hasLeader = status?.leaderId !== null;
  const { value: unreachable } = usePolled(async (signal) => {
    if (hasLeader) return undefined;
    const query = { since: Date.now() };
    return (await call<VitalsResponse>('cluster/vitals', { query, signal })).unreachable ?? [];
  }, UNREACHABLE_POLL_MS);
  if (status === undefined || hasLeader || unreachable === undefined) return status;
  const members = status.members.map((one) => ({ ...one, reachable: !unreachable.includes(one.id) }));
  return { ...status, members };
}

interface UnreachableAlertProps {
  readonly error: ApiError | undefined;
  readonly status: ClusterStatusResponse | undefined;
}

/** Shows that this node does not answer, with links to the other ones. */
function UnreachableAlert({ error, status }: UnreachableAlertProps) {
  if (error === undefined) return null;
  const others = status?.members.filter(({ id }) => id !== status.id) ?? [];
  return (
    <p class="error" role="alert">
      {error.message}. {status && 'The data shown is out of date. '}
      {others.length > 0 && 'The console is also at '}
      {others.map(({ id, http }, at) => (
        <Fragment key={id}>
          {at > 0 && ', '}
          <a href={`${location.protocol}//${http}/ui/${location.hash}`}>{id}</a>
        </Fragment>
      ))}
    </p>
  );
}

function SignIn({ error, onDone }: { readonly error: ApiError; readonly onDone: () => void }) {
  const signIn = submitTo((field) => {
    setToken(field('token'));
    onDone();
  });
  return (
    <form class="sign-in" onSubmit={signIn}>
      <h1>Sign in</h1>
      <p>
        {token() === ''
          ? 'This cluster requires a token; kv auth tokens create <user> creates one.'
          : error.message}
      </p>
      <Field label="Token" name="token" type="password" defaultValue={token()} autofocus />
      <button type="submit">Sign in</button>
      <p class="muted">It is kept until this tab is closed.</p>
    </form>
  );
}

const root = document.getElementById('app');
if (root !== null) render(<App />, root);
