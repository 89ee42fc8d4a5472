/**
 * Several watches on one stream. `GET /watch` opens a stream with the watch 0, and names it in the
 * header `KV-Stream`. `POST /watch/stream` adds further watches to it, and removes them.
 */

import type { Problem } from './errors.js';

/** The data of this event is the id of the watch that all events until the next one belong to. */
export const SWITCH_EVENT = 'watch';

export const STREAM_WATCHES_MAX = 10_000;

/** Watches that one request may add, and that it may remove. */
export const STREAM_CHANGES_MAX = 256;

/** The parameters of `GET /watch`. */
export interface AddedWatch {
  readonly id: number;
  readonly key?: string | undefined;
  readonly prefix?: string | undefined;
  readonly previous?: boolean | undefined;
  readonly fromRevision?: string | undefined;
  readonly lastEventId?: string | undefined;
}

export interface ChangeStreamRequest {
  readonly add?: readonly AddedWatch[] | undefined;
  readonly remove?: readonly number[] | undefined;
  /** Makes a watch report its progress as soon as it has delivered a revision. */
  readonly progress?: { readonly id: number; readonly revision: string } | undefined;
}

export interface ChangeStreamResponse {
  /** False if no watch was added, because the stream is full or not open on this node. */
  readonly accepted: boolean;
  /** The watches that could not be added. All others were added. */
  readonly refused: readonly {
    /** The id of the watch. */
    readonly id: number;
    /** The error that `GET /watch` would return. */
    readonly error: Problem;
  }[];
}

/**
 * A comment in the stream of a watch that reports progress while there are no events. An event id
 * follows it for other clients, but parsers of server-sent events ignore an id without data. The
 * wording is part of the protocol.
 *
 * @param next all changes before this revision have been sent
 */
export function progressComment(next: number): string {
  return `all before revision ${next} was told`;
}

/** The revision in such a comment; undefined for any other comment. */
export function progressOf(comment: string): string | undefined {
  return /^ ?all before revision (\d{1,19}) was told$/.exec(comment)?.[1];
}

/**
 * A comment that comes before a watch passes a write that it skips because the value was erased. A
 * copy of the keys would be incomplete from there until the key's next change.
 */
export const ERASED_COMMENT = 'skipping an erased write';

/**
 * With this `Accept`, a stream also has keep-alive comments. A browser may send a header of its own
 * only if every proxy allows it.
 */
export const ACCEPT_WITH_KEEPALIVES = '*/*;q=1;kv-keepalive=1';

/** Keep-alives come at the start, at this interval, and when the node loses or finds its leader. */
export const KEEPALIVE_INTERVAL_MS = 2000;

/** The text of a keep-alive. `noLeader` means that the node may be missing changes. */
export const KEEPALIVE_COMMENTS = { leader: 'keepalive leader', noLeader: 'keepalive no-leader' } as const;
