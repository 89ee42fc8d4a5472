import type { Server } from '../../../../../apps/testing/http/server.js';
import type { FindPeer } from '../../../../../apps/testing/http/transport.js';

/** Drops all that the nodes in `silent` send, without breaking a connection. */
export function withSilentNodes(findPeer: FindPeer, silent: ReadonlySet<string>): FindPeer {
  return (origin) => {
    const deliver = <T>(data: T): T | Promise<T> =>
      silent.has(origin) ? new Promise(() => undefined) : data;
    const wrap =
      (server: Server): Server =>
      async (request, closed) => {
        const response = await server(request, closed);
        const events = response?.events;
        if (response === undefined || events === undefined) return deliver(response);
        return deliver({ ...response, events: { next: () => events.next().then(deliver) } });
      };
    const peer = findPeer(origin);
    const isSilent = (): boolean => silent.has(origin);
    return peer && { ...peer, isSilent, arrive: (task) => peer.arrive((server) => task(wrap(server))) };
  };
}
