import type { ComponentChildren } from 'preact';
import type { Alarm, AlarmsResponse } from '../../../../api/observability.js';
import { type ApiError, call } from '../api.js';
import { usePolled } from '../hooks.js';
import { useRights } from '../rights.js';
import { findNetworkAddress } from './exposure.js';
import { BACKUPS, describeHealth, findProblems, OUTAGE, SLOWNESS } from './problems.js';
import type { StatusProps } from './status.js';

const ALARMS_POLL_MS = 5_000;

interface BannerProps {
  readonly level: 'good' | 'neutral' | 'warning' | 'critical';
  readonly title: string;
  readonly children?: ComponentChildren;
}

export function Banner({ level, title, children }: BannerProps) {
  return (
    <div class={`banner ${level}`}>
      <strong>{title}</strong> {children}
    </div>
  );
}

/** For a part of the state that could not be read, and so must not pass for fine. */
export function UnknownBanner({ title, error }: { readonly title: string; readonly error: ApiError }) {
  return (
    <Banner level="neutral" title={title}>
      The request failed: {error.message}
    </Banner>
  );
}

interface BannersProps extends StatusProps {
  readonly node?: string;
  /** Further warnings. */
  readonly children?: (alarms: readonly Alarm[]) => ComponentChildren;
}

/** One banner for each cause of trouble in the cluster, or for those that concern `node`. */
export function Banners({ status, node, children }: BannersProps) {
  const { isAdmin, readsAll } = useRights();
  const { value, error } = usePolled(
    (signal) => call<AlarmsResponse>('cluster/alarms', { signal }),
    ALARMS_POLL_MS,
  );
  const problems = findProblems(status, value?.alarms ?? []);
  const shown = problems.filter(
    ({ cause, nodes }) =>
      node === undefined || nodes.includes(node) || (cause === OUTAGE && status.leaderId === null),
  );
  // A node that is down has a banner already.
  const silent = (value?.unreachable ?? []).filter(
    (id) =>
      (node ?? id) === id && !problems.some(({ cause, nodes }) => cause === OUTAGE && nodes.includes(id)),
  );
  const areAlarmsKnown = value !== undefined && error === undefined && silent.length === 0;
  return (
    <div class="banners" role="status">
      {shown.map(({ cause, level, messages: [first = '', ...others], remedies }) => (
        <Banner key={cause} level={level} title={first}>
          {others.join(' ')}
          <p class="muted">
            {remedies.join(' ')} {cause === BACKUPS && isAdmin && <a href="#/backups">See the backups</a>}
            {SLOWNESS.has(cause) && readsAll && <a href="#/slow">See the slow calls</a>}
          </p>
        </Banner>
      ))}
      {error !== undefined && <UnknownBanner title="Could not load the alarms." error={error} />}
      {silent.length > 0 && (
        <Banner level="neutral" title={`Could not load alarms from ${silent.join(', ')}.`}>
          {status.id} got no response. <code>kv health check</code> queries each node directly.
        </Banner>
      )}
      {node === undefined && <OpenBanner status={status} />}
      {children?.(value?.alarms ?? [])}
      {node === undefined && problems.length === 0 && areAlarmsKnown && <HealthBanner status={status} />}
    </div>
  );
}

function HealthBanner({ status }: StatusProps) {
  if (status.members.some(({ reachable }) => reachable === null))
    return <Banner level="neutral" title="The leader did not report in time which nodes are up." />;
  return <Banner level="good" title={describeHealth(status)} />;
}

/** Warns if the cluster requires no credentials, unless only its own machine can reach it. */
function OpenBanner({ status }: StatusProps) {
  const address = findNetworkAddress(status.members, location.host);
  const { isOpen, isProtected } = useRights();
  if (!isOpen || isProtected || address === undefined) return null;
  return (
    <Banner level="warning" title="This cluster is open to the network.">
      Anyone who can reach {address} can read, change and delete everything.
      <p class="muted">
        Set the same auth.peerSecret on every node. Then create an administrator with a token under{' '}
        <a href="#/access">Access</a>, and require credentials.
      </p>
    </Banner>
  );
}
