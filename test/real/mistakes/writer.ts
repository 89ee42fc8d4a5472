/** A client that writes new keys through each node in turn, and remembers the acknowledged ones. */

import type { Cluster } from '../../support/cluster.js';
import { rest } from '../../support/wait-for.js';

export class Writer {
  readonly #cluster: Cluster;
  readonly #valueBytes: number;
  readonly #acknowledged: string[] = [];
  readonly #writing: Promise<void>;
  #isStopped = false;

  constructor(cluster: Cluster, valueBytes = 0) {
    this.#cluster = cluster;
    this.#valueBytes = valueBytes;
    this.#writing = this.#write();
  }

  get acknowledgedCount(): number {
    return this.#acknowledged.length;
  }

  /** Resolves when this many further writes are acknowledged. */
  async waitForWrites(count: number): Promise<void> {
    const total = this.#acknowledged.length + count;
    await this.#cluster.waitFor(`${count} writes are acknowledged`, () => this.#acknowledged.length >= total);
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#writing;
  }

  /** The acknowledged keys that are not in the state of this node, which must have caught up. */
  async findMissing(id: string): Promise<string[]> {
    const missing: string[] = [];
    for (const key of this.#acknowledged) {
      const { body } = await this.#cluster.http.get(this.#cluster.url(id), key, 'stale');
      if (body['value'] !== key.padEnd(this.#valueBytes)) missing.push(key);
    }
    return missing;
  }

  async #write(): Promise<void> {
    for (let count = 0; !this.#isStopped; count += 1) {
      const { http, urls } = this.#cluster;
      const key = `key${count}`;
      const answer = await http
        .set(urls[count % urls.length]!, key, key.padEnd(this.#valueBytes))
        .catch(() => undefined);
      if (answer?.status === 200) this.#acknowledged.push(key);
      await rest();
    }
  }
}
