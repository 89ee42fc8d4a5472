/**
 * The streams of a client. All its watches share one stream, since a browser allows only six
 * connections.
 */

import { isUnanswered } from '../../nodes/silence-detector.js';
import type { Channel } from '../attempt.js';
import { SharedStream } from './shared-stream.js';
import type { Subscription } from './subscription.js';

/**
 * A watch that this many streams have rejected opens its own stream. One rejection is normal when a
 * stream has just ended. More come from a proxy that spreads requests over the nodes.
 */
const REJECTIONS_MAX = 2;

/** After a stream has gone silent, keep-alives get more time for this long. */
const SILENCE_MEMORY_MS = 300_000;

export class StreamPool {
  readonly #channel: Channel;
  /** The stream that further watches join, by node. */
  readonly #streams = new Map<string, SharedStream>();
  #lastSilenceMs = -Infinity;

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  /** A node that already has a stream, so a further watch needs no new connection. */
  get origin(): string | undefined {
    const [origin] = this.#streams.keys();
    return origin;
  }

  /** @param isAlone whether the watch gets its own stream, which no other watch joins */
  subscribe(origin: string, subscription: Subscription, isAlone = false): void {
    const mayJoin = !isAlone && subscription.rejections < REJECTIONS_MAX;
    const shared = mayJoin ? this.#streams.get(origin) : undefined;
    if (shared === undefined) this.#open(origin, subscription, isAlone);
    else shared.join(subscription);
  }

  #open(origin: string, first: Subscription, isAlone = false): void {
    const { clock } = this.#channel;
    const stream: SharedStream = new SharedStream(this.#channel, origin, {
      isHanging: () => this.#channel.silence.probe(origin).then(isUnanswered),
      onSilence: () => (this.#lastSilenceMs = clock.nowMs()),
      hadSilence: () => clock.nowMs() - this.#lastSilenceMs < SILENCE_MEMORY_MS,
      onClosedToOthers: (waiting, canShare) => {
        if (this.#streams.get(origin) === stream) this.#streams.delete(origin);
        for (const subscription of waiting)
          if (canShare) this.subscribe(origin, subscription);
          else this.#open(origin, subscription);
      },
    });
    if (!isAlone) this.#streams.set(origin, stream);
    void stream.run(first);
  }
}
