import { keys } from './layout.js';
import { CLOSE_GRACE_MS, type Store } from './store/store.js';

/** How long a dead process stays listed. */
const TTL_MS = 60_000;

/** The key by which `getWorkers` and `getQueueEvents` find a worker or a listener. */
export class Presence {
  readonly announced: Promise<void>;
  readonly #store: Store;
  readonly #key: string;
  #cancelRenewal: (() => void) | undefined;

  constructor(store: Store, queue: string, name: string) {
    const id = store.internals.namespace.context.platform.uniqueId();
    this.#store = store;
    this.#key = keys.clients(queue) + id;
    this.announced = this.#renew(JSON.stringify(`id=${id} name=${name}`));
  }

  /** Ignores failures, since a worker also runs without being listed. */
  async #renew(value: string): Promise<void> {
    this.#cancelRenewal = this.#store.clock.after(TTL_MS / 3, () => void this.#renew(value), true);
    await this.#store.kv.set(this.#key, value, { ttlMs: TTL_MS }).catch(() => undefined);
  }

  async close(): Promise<void> {
    this.#cancelRenewal?.();
    const deleted = this.#store.kv.delete(this.#key).catch(() => undefined);
    await new Promise<void>((resolve) => {
      const cancel = this.#store.clock.after(CLOSE_GRACE_MS, resolve);
      void deleted.then(cancel).then(resolve);
    });
  }
}
