/** A series of numbered files with a line for each event. A new file replaces the oldest one. */

import { appendFile, readdir, readFile, rm } from 'node:fs/promises';
import path from 'node:path';
import { makeSubdirectory } from '../../persistence/files.js';

const FILE_BYTES_MAX = 2 * 1024 * 1024;

const FILE = /^(\w+)-(\d{8})\.jsonl$/;

export class EventFiles {
  readonly #directory: string;
  readonly #prefix: string;
  readonly #filesMax: number;
  #last = { number: 1, bytes: 0 };
  /** A crash has left an incomplete line. */
  #isCutOff = false;

  constructor(directory: string, prefix: string, filesMax: number) {
    this.#directory = directory;
    this.#prefix = prefix;
    this.#filesMax = filesMax;
  }

  /**
   * Yields the text of each file, oldest first. `append` then continues the last one, so that
   * restarts neither add files nor push out the history.
   */
  async *load(): AsyncGenerator<string, void> {
    for (const number of await this.#listNumbers()) {
      const text = await readFile(this.#locate(number), 'utf8');
      this.#last = { number, bytes: Buffer.byteLength(text) };
      this.#isCutOff = text !== '' && !text.endsWith('\n');
      yield text;
    }
  }

  /** Only one call may run at a time. */
  async append(lines: readonly string[]): Promise<void> {
    if (lines.length === 0) return;
    // An operator may have removed the directory to free space.
    await makeSubdirectory(this.#directory);
    if (this.#last.bytes >= FILE_BYTES_MAX) {
      this.#last = { number: this.#last.number + 1, bytes: 0 };
      for (const number of (await this.#listNumbers()).slice(0, -(this.#filesMax - 1)))
        await rm(this.#locate(number), { force: true });
    }
    const text = `${this.#isCutOff ? '\n' : ''}${lines.join('\n')}\n`;
    await appendFile(this.#locate(this.#last.number), text);
    this.#last.bytes += Buffer.byteLength(text);
    this.#isCutOff = false;
  }

  #locate(number: number): string {
    return path.join(this.#directory, `${this.#prefix}-${String(number).padStart(8, '0')}.jsonl`);
  }

  async #listNumbers(): Promise<readonly number[]> {
    const numbers = (await readdir(this.#directory)).flatMap((name) => {
      const [, prefix, digits] = FILE.exec(name) ?? [];
      return prefix === this.#prefix ? [Number(digits)] : [];
    });
    return numbers.sort((a, b) => a - b);
  }
}
