/** The status of the cluster, which is polled once for all pages. */

import { createContext, type FunctionComponent } from 'preact';
import { useContext } from 'preact/hooks';
import type { VitalsResponse } from '../../../../api/observability.js';
import type { ClusterStatusResponse } from '../../../../api/types.js';
import { call } from '../api.js';
import { usePolled } from '../hooks.js';
import { assignColours } from './node-name.js';

const STATUS_POLL_MS = 400;
const UNREACHABLE_POLL_MS = 1_000;

export const StatusContext = createContext<ClusterStatusResponse | undefined>(undefined);

export interface StatusProps {
  readonly status: ClusterStatusResponse;
}

/** Renders the page once the status is known. */
export function WithStatus({ page: Page }: { readonly page: FunctionComponent<StatusProps> }) {
  const status = useContext(StatusContext);
  return status === undefined ? null : <Page status={status} />;
}

export function usePolledStatus() {
  const { value, error, refresh } = usePolled(async (signal) => {
    const status = await call<ClusterStatusResponse>('cluster/status', { signal });
    assignColours(status.members.map(({ id }) => id));
    return status;
  }, STATUS_POLL_MS);
  return { status: useReachable(value), error, refresh };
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
