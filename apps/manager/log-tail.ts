/** Keeps the latest lines of the manager's log, which isn't printed while the prompt is open. */

import type { ManagerLogResponse } from '../../api/observability.js';

const LINES_MAX = 1_000;

interface PinoLine {
  readonly time: number;
  readonly level: number;
  readonly msg?: string;
  readonly node?: string;
  readonly why?: string;
}

export class LogTail {
  readonly #lines: string[] = [];

  /** Called by pino. */
  write(line: string): void {
    this.#lines.push(line);
    if (this.#lines.length > LINES_MAX) this.#lines.shift();
  }

  /** Oldest first. */
  last(limit: number): ManagerLogResponse['lines'] {
    return this.#lines.slice(-limit).map((line) => {
      const { time, level, msg = '', node, why } = JSON.parse(line) as PinoLine;
      return {
        time: new Date(time).toISOString(),
        level: level >= 50 ? 'error' : level >= 40 ? 'warning' : 'info',
        message: [node, msg, why].filter((part) => part !== undefined).join(': '),
      };
    });
  }
}
