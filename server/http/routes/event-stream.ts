/** The connection of a stream of server-sent events. */

import type { Context } from '../context.js';
import { STALL_MS } from './request.js';

/** Without the charset, clients such as Python's `requests` read the events as Latin-1. */
export const EVENT_STREAM_TYPE = 'text/event-stream; charset=utf-8';

/** Keeps the connection open for a stream of events, until the client disconnects. */
export function beginEventStream({ req: { socket }, res }: Context, onClose?: () => void): void {
  // Replaces the shorter request timeout, which would cut off a quiet stream.
  socket.setTimeout(STALL_MS);
  // A client that closes its sending side has most likely disconnected, which would otherwise go
  // unnoticed until something is written.
  const disconnect = (): void => void socket.destroy();
  if (socket.readableEnded) disconnect();
  socket.once('end', disconnect);
  res.once('close', () => {
    socket.off('end', disconnect);
    onClose?.();
  });
}
