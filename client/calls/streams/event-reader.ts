/** Parses a stream of server-sent events, and sorts them by their watch. */

import { createParser, type EventSourceMessage } from 'eventsource-parser';
import { ERASED_COMMENT, KEEPALIVE_COMMENTS, progressOf, SWITCH_EVENT } from '../../../api/watch-stream.js';
import type { Failure } from '../../transport/failure.js';
import { badResponse } from '../../transport/response.js';

/**
 * The limit of one event: the largest value that a server can be configured for (64 MiB), with six
 * characters per byte (`\u0001`), and its key.
 */
const EVENT_CHARS_MAX = 400 << 20;

export class EventReader {
  /** Once it is set, the rest of the stream can't be read. */
  failure: Failure | undefined;
  /** Whether the node had a leader at the last keep-alive. Undefined without keep-alives. */
  hasLeader: boolean | undefined;
  #watchId = 0;
  #messages = new Map<number, EventSourceMessage[]>();
  readonly #decoder = new TextDecoder();
  readonly #parser = createParser({
    maxBufferSize: EVENT_CHARS_MAX,
    onEvent: (message) => {
      if (message.event === SWITCH_EVENT) this.#watchId = Number(message.data);
      else this.#add(message);
    },
    onComment: (comment) => {
      const next = progressOf(comment);
      if (next !== undefined) this.#add({ event: 'progress', id: `${next}.0`, data: '' });
      else if (comment.trim() === ERASED_COMMENT) this.#add({ event: 'erased', data: '' });
      else if (comment.trim() === KEEPALIVE_COMMENTS.leader) this.hasLeader = true;
      else if (comment.trim() === KEEPALIVE_COMMENTS.noLeader) this.hasLeader = false;
    },
    onError: ({ type, message }) => {
      if (type === 'max-buffer-size-exceeded') this.failure = badResponse(message);
    },
  });

  /** The messages that this chunk completes, by the id of their watch. */
  read(chunk: Uint8Array): ReadonlyMap<number, readonly EventSourceMessage[]> {
    this.#parser.feed(this.#decoder.decode(chunk, { stream: true }));
    const messages = this.#messages;
    this.#messages = new Map();
    return messages;
  }

  #add(message: EventSourceMessage): void {
    const messages = this.#messages.get(this.#watchId);
    if (messages === undefined) this.#messages.set(this.#watchId, [message]);
    else messages.push(message);
  }
}
