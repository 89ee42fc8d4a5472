/** Makes the watches and mirrors of a simulated client lag, while its other calls get through. */

import type { ClientContext } from '../../../../client/calls/context.js';
import { linkedController } from '../../../../client/transport/signals.js';

/** Breaks the client's streams, and holds back new ones until the task has ended. */
export type CutWatches = (task: () => Promise<unknown>) => Promise<void>;

export function makeWatchesCuttable({ transport }: ClientContext): CutWatches {
  let cut = new AbortController();
  let restored: Promise<unknown> = Promise.resolve();
  const stream = transport.stream.bind(transport);
  transport.stream = async (request) => {
    await restored;
    return stream({ ...request, signal: linkedController([request.signal, cut.signal]).signal });
  };
  return async (task) => {
    cut.abort();
    cut = new AbortController();
    restored = task();
    await restored;
  };
}
