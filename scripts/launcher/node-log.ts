/** The log of a node of `npm start`: a file gets all of it, the terminal what needs attention. */

import { appendFileSync, mkdirSync, openSync } from 'node:fs';
import path from 'node:path';
import { messageOf } from '../../configs/problem.js';
import { printLog } from '../print-log.js';

/** The levels of pino. */
const [WARN, FATAL] = [40, 60];

export class NodeLog {
  readonly #prefix: string;
  #target: { readonly file: string; readonly descriptor: number } | undefined;
  /** Whether the node has reported its removal from the cluster. */
  isRemoved = false;

  /** @param file is emptied first. Without one, the terminal gets every line. */
  constructor(prefix: string, file: string | undefined) {
    this.#prefix = prefix;
    if (file === undefined) return;
    try {
      mkdirSync(path.dirname(file), { recursive: true });
      this.#target = { file, descriptor: openSync(file, 'w') };
    } catch (error) {
      this.#giveUpFile(error);
    }
  }

  get file(): string | undefined {
    return this.#target?.file;
  }

  write(line: string): void {
    this.isRemoved ||= line.includes('"event":"node-removed"');
    try {
      if (this.#target !== undefined) appendFileSync(this.#target.descriptor, `${line}\n`);
    } catch (error) {
      this.#giveUpFile(error);
    }
    if (this.#target === undefined || needsAttention(line)) printLog(line, this.#prefix);
  }

  #giveUpFile(error: unknown): void {
    this.#target = undefined;
    console.log(
      `${this.#prefix}printing the log here, because its file can't be written: ` + messageOf(error),
    );
  }
}

/**
 * A node that fails says why in plain text, which is easier to read than its `fatal` line. A lost
 * peer is no news either, since the launcher reports each node that ends.
 */
function needsAttention(line: string): boolean {
  const level = /^\{"level":(\d+),/.exec(line)?.[1];
  if (level === undefined) return true;
  return Number(level) >= WARN && Number(level) < FATAL && !line.includes('"event":"peer-lost"');
}
