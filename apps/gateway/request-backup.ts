/** Requests a backup from one node, and waits for as long as the node's snapshot grows. */

import { BACKUP_SILENCE_MS, waitForBackup } from '../../api/backup-wait.js';
import { TIMER_MS_MAX } from '../../api/limits.js';
import { PATHS } from '../../api/paths.js';
import type { Channel } from '../../client/calls/attempt.js';
import type { Exchange } from '../../client/transport/transport.js';
import type { Streaming, Upstream, UpstreamRequest } from './upstream.js';

export async function requestBackup(
  upstream: Upstream,
  { clock, retry }: Channel,
  given: UpstreamRequest & { readonly signal: AbortSignal },
): Promise<Exchange | Streaming> {
  const request = { ...given, phaseMs: retry.attemptTimeoutMs, responseMs: TIMER_MS_MAX };
  const get = async (path: string, remainingMs: number, signal: AbortSignal) => {
    const answer = await upstream.send({ ...request, path, isStream: false, remainingMs, signal });
    if (answer.kind === 'streaming') answer.response.destroy();
    return answer;
  };
  // A frozen node is as silent as one that takes a snapshot. Any answer shows that it lives.
  const probe = await get(PATHS.livez, retry.attemptTimeoutMs, request.signal);
  if (probe.kind === 'failed' || (probe.kind === 'rejected' && probe.failure.code === 'timeout'))
    return probe;
  const readStatus = async (remainingMs: number, signal: AbortSignal): Promise<unknown> => {
    const answer = await get(PATHS.status, remainingMs, signal);
    return answer.kind === 'response' ? JSON.parse(answer.body.toString()) : undefined;
  };
  return waitForBackup({ clock, readStatus }, async (stalled) => {
    const signal = AbortSignal.any([request.signal, stalled]);
    const answer = await upstream.send({ ...request, remainingMs: TIMER_MS_MAX, signal });
    return answer.kind === 'failed' && stalled.aborted
      ? { ...answer, timedOutMs: BACKUP_SILENCE_MS }
      : answer;
  });
}
