import type { ExecutionContext } from 'ava';
import { ok, scripted } from '../../client/scripted-server.js';

/** Serves six events with the times T0 to T5. All but T0 and T2 are calls between nodes. */
export function serveEvents(t: ExecutionContext) {
  const call = { type: 'AppendEntries', from: 'n1', to: 'n2', calls: 5, message: 'a call' };
  const events = [
    { type: 'started', message: 'older than the calls' },
    { ...call, type: 'RequestVote', calls: 1 },
    { type: 'election-won', message: 'leads' },
    ...[call, { ...call, to: 'n3', error: 'refused' }, call],
  ].map((event, at) => ({ id: `n1:${at}`, time: `T${at}`, node: 'n1', ...event }));
  return scripted(t, (response, seen, socket) => {
    const found = seen.query.has('calls') ? events.filter((event) => !('from' in event)) : events.slice(1);
    ok({ events: found })(response, seen, socket);
  });
}
