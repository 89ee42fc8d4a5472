/**
 * Writes the log to standard output without ever waiting for it: a reader that is slow or has
 * exited must not delay the node.
 */

import type { Writable } from 'node:stream';
import { pino } from 'pino';
import type { Config } from '../configs/config.js';

/** Size of the lines that wait for the reader; further ones are dropped and counted. */
const BUFFERED_BYTES_MAX = 1024 * 1024;

export class LogOutput {
  readonly #out: Writable;
  #dropped = 0;
  #isReadable = false;
  /** The lowest pino level that is written. */
  minLevel = 0;
  /** Called for every line, even below `minLevel`. */
  onLine: ((line: string) => void) | undefined;

  constructor(out: Writable = process.stdout) {
    this.#out = out;
    // The reader has exited; the node continues.
    out.on('error', () => undefined);
  }

  setFormat(format: Config['raft']['logFormat']): void {
    this.#isReadable = format === 'auto' && 'isTTY' in this.#out && this.#out.isTTY === true;
  }

  write(line: string): void {
    this.onLine?.(line);
    if (levelOf(line) < this.minLevel) return;
    if (this.#out.writableLength > BUFFERED_BYTES_MAX) {
      this.#dropped += 1;
      return;
    }
    if (this.#dropped > 0) {
      const msg = `${this.#dropped} log lines were dropped because the log reader was too slow`;
      this.#print(`${JSON.stringify({ level: 40, time: Date.now(), msg })}\n`);
      this.#dropped = 0;
    }
    this.#print(line);
  }

  #print(line: string): void {
    this.#out.write(this.#isReadable ? formatLine(line) : line);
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

interface LogRecord {
  readonly level: number;
  readonly time: number;
  readonly msg?: string;
}

/** Characters with which a key or a name could forge a line, or send commands to the terminal. */
const CONTROL_CHARACTERS = /[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu;

/** Turns a line of JSON into `[14:03:07.120] INFO: message {"field":1}`, in local time. */
function formatLine(line: string): string {
  const { level, time, msg = '', ...fields } = JSON.parse(line) as LogRecord;
  const date = new Date(time);
  const clock = `${date.toTimeString().slice(0, 8)}.${String(date.getMilliseconds()).padStart(3, '0')}`;
  const label = (pino.levels.labels[level] ?? String(level)).toUpperCase();
  const details = JSON.stringify({ ...fields, node: undefined });
  const text = details === '{}' ? msg : `${msg} ${details}`;
  return `[${clock}] ${label}: ${text}`.replace(CONTROL_CHARACTERS, escapeCharacter).concat('\n');
}

function escapeCharacter(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`;
}
