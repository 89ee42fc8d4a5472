/** Holds back writes until their sender has given them up, as TCP does while packets are lost. */

import { PATHS } from '../../../../../../api/paths.js';
import type { Response, Server } from '../../../../../../apps/testing/http/server.js';
import type { FindPeer, Peer } from '../../../../../../apps/testing/http/transport.js';
import type { ActorContext } from '../../actor.js';

/** The sender gives a request up after this time at the latest, when its connection breaks. */
const BREAK_MS_MAX = 600;
/** A node that has died or is paused may never respond. */
const RESPONSE_MS_MAX = 2000;

export class HeldRequests {
  /** How many of the next writes are held back. */
  count = 0;
  readonly #context: ActorContext;
  readonly #held: { readonly peer: Peer; readonly request: Parameters<Server>[0] }[] = [];

  constructor(context: ActorContext) {
    this.#context = context;
  }

  wrap(findPeer: FindPeer): FindPeer {
    return (origin) => {
      const peer = findPeer(origin);
      if (peer === undefined) return undefined;
      const serve: Server = async (request, closed) => {
        if (this.count === 0 || request.method === 'GET' || request.url === PATHS.openSession)
          return send(peer, request, closed);
        this.count -= 1;
        this.#held.push({ peer, request });
        await this.#context.sleep(this.#context.random.between(0, BREAK_MS_MAX));
        return undefined;
      };
      return { ...peer, arrive: (task) => task(serve) };
    };
  }

  /** Delivers the requests one by one, and resolves with their number. */
  async deliver(): Promise<number> {
    const held = this.#held.splice(0);
    for (const { peer, request } of held)
      await Promise.race([
        send(peer, request, new AbortController().signal),
        this.#context.sleep(RESPONSE_MS_MAX),
      ]);
    return held.length;
  }
}

function send(peer: Peer, ...[request, closed]: Parameters<Server>): Promise<Response | undefined> {
  return new Promise((resolve) => {
    if (peer.isUp()) peer.arrive((server) => resolve(peer.isUp() ? server(request, closed) : undefined));
    else resolve(undefined);
  });
}
