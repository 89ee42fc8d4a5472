/** The status of the cluster, which is polled once for all pages. */

import { createContext, type FunctionComponent } from 'preact';
import { useContext } from 'preact/hooks';
import type { VitalsResponse } from '../../../../api/observability.js';
import type { ClusterStatusResponse } from '../../../../api/types.js';
import { ApiError, call } from '../api.js';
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
  const polled = usePolled(async (signal) => {
    const status = await call<ClusterStatusResponse>('cluster/status', { signal });
    assignColours(status.members.map(({ id }) => id));
    return status;
  }, STATUS_POLL_MS);
  const { value } = polled;
  const error = findRemoval(value, polled.error) ?? polled.error;
  return { status: useReachable(value, error === undefined), error, refresh: polled.refresh };
}

/** A removed node exits, so its removal also explains why it no longer responds. */
function findRemoval(status: ClusterStatusResponse | undefined, error: ApiError | undefined) {
  if (status?.isRemoved !== true || error?.problem !== undefined) return undefined;
  return new ApiError('removed', `${status.id} was removed from the cluster`);
}

/**
 * Without a leader, the status does not say which members are up, so the node asks them. A node
 * that is down or removed can't tell.
 */
function useReachable(
  status: ClusterStatusResponse | undefined,
  isCurrent: boolean,
): ClusterStatusResponse | undefined {
  const mustAsk = isCurrent && status?.leaderId === null;
  const { value: unreachable } = usePolled(async (signal) => {
    if (!mustAsk) return undefined;
    const query = { since: Date.now() };
    return (await call<VitalsResponse>('cluster/vitals', { query, signal })).unreachable ?? [];
  }, UNREACHABLE_POLL_MS);
  if (!mustAsk || unreachable === undefined) return status;
  const members = status.members.map((one) => ({ ...one, reachable: !unreachable.includes(one.id) }));
  return { ...status, members };
}
