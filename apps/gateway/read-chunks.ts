/** Reads the body of a request or a response. */

import type { Readable } from 'node:stream';

/**
 * Passes each chunk to `onChunk`, and resolves with true at the end of the body. If `onChunk`
 * returns false, this pauses the stream, and resolves with false. Rejects if the connection breaks.
 * For a small body, `for await` would take several times the CPU time.
 */
export function readChunks(body: Readable, onChunk: (chunk: Buffer) => boolean): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const onData = (chunk: Buffer): void => {
      if (onChunk(chunk)) return;
      body.off('data', onData).pause();
      resolve(false);
    };
    const onClose = (): void => {
      if (!body.readableEnded) reject(body.errored ?? new Error('the connection closed during a body'));
    };
    if (body.destroyed) onClose();
    body.on('data', onData).on('error', reject).on('close', onClose);
    body.on('end', () => resolve(true));
  });
}
