/**
 * Writes the log to standard output without ever waiting for it: a reader that is slow or has
 * exited must not delay the node.
 */

import type { Writable } from 'node:stream';

/** Size of the lines that wait for the reader; further ones are dropped and counted. */
const BUFFERED_BYTES_MAX = 1024 * 1024;

export class LogOutput {
  readonly #out: Writable;
  #dropped = 0;
  /** The lowest pino level that is written. */
  minLevel = 0;
  /** Called for every line, even below `minLevel`. */
  onLine: ((line: string) => void) | undefined;

  constructor(out: Writable = process.stdout) {
    this.#out = out;
    // The reader has exited; the node continues.
    out.on('error', () => undefined);
  }

  write(line: string): void {
    this.onLine?.(line);
    if (levelOf(line) < this.minLevel) return;
    if (this.#out.writableLength > BUFFERED_BYTES_MAX) {
      this.#dropped += 1;
      return;
    }
    if (this.#dropped > 0) {
      const msg = `${this.#dropped} log lines were dropped, since its reader was too slow`;
      this.#out.write(`${JSON.stringify({ level: 40, time: Date.now(), msg })}\n`);
      this.#dropped = 0;
    }
    this.#out.write(line);
  }

  /** Resolves when everything is written, or after `timeoutMs`. */
  flush(timeoutMs: number): Promise<void> {
    return new Promise((resolve) => {
      setTimeout(resolve, timeoutMs);
      this.#out.write('', () => resolve());
    });
  }
}

/** The level in `{"level":30,…`. */
function levelOf(line: string): number {
  return Number(line.slice(9, line.indexOf(',')));
}
