import type { Settlement } from '../../../../api/types/queues.js';
import type { KeyRange, Part, QueueEvent } from './engine.js';

export const isInRange = (key: string, { start, end }: KeyRange): boolean => start <= key && key < end;

/** How a script must adapt after the cluster refused its transaction. */
export interface Fallback {
  /** A quota refused the transaction, so the script should omit optional data. */
  readonly lacksRoom: boolean;
  /** How long texts are stored. Each `too-large` error moves on to the next form. */
  readonly texts: 'whole' | 'split' | 'cut';
}

interface Source {
  /** The prefix of every key in the cluster. */
  readonly prefix: string;
  /** @param outlastsRenewals lets the commit pass if only the deadline of the key has changed */
  readText(key: string, outlastsRenewals?: boolean): Promise<string | undefined>;
  /** Whether a key that has been read is past its deadline, which a job's record can be. */
  isOverdue(key: string): boolean;
}

/**
 * Records one script's reads and writes. Values are JSON. Reading a key again returns the same
 * object, and written objects are encoded only after the script returns.
 */
export class Draft implements Fallback {
  readonly now = Date.now();
  /** Without a value, the key is deleted. */
  readonly writes = new Map<string, { readonly value?: unknown; readonly ttlMs?: number | undefined }>();
  readonly deletedRanges: KeyRange[] = [];
  /** Operations for the engine, keyed by the job's record. */
  readonly completions = new Map<string, Part>();
  readonly enqueues = new Map<string, Part>();
  readonly events: (readonly [queue: string, event: QueueEvent])[] = [];
  /** Sent after the commit. If a settlement is lost, its claim expires instead. */
  readonly settlements: (readonly [queue: string, settlement: Settlement])[] = [];
  readonly source: Source;
  readonly lacksRoom: boolean;
  readonly texts: Fallback['texts'];
  readonly #values = new Map<string, unknown>();

  constructor(source: Source, { lacksRoom, texts }: Fallback) {
    this.lacksRoom = lacksRoom;
    this.texts = texts;
    this.source = source;
  }

  async get<T>(key: string): Promise<T | undefined> {
    if (!this.#values.has(key) && !this.deletedRanges.some((range) => isInRange(key, range))) {
      const text = await this.source.readText(key);
      this.#values.set(key, text === undefined ? undefined : JSON.parse(text));
    }
    return this.#values.get(key) as T | undefined;
  }

  set(key: string, value: unknown, ttlMs?: number): void {
    this.#values.set(key, value);
    this.writes.set(key, { value, ttlMs });
  }

  delete(key: string): void {
    this.set(key, undefined);
    this.enqueues.delete(key);
  }

  deleteRange(range: KeyRange): void {
    this.deletedRanges.push(range);
    for (const key of this.#values.keys()) {
      if (!isInRange(key, range)) continue;
      this.#values.delete(key);
      this.writes.delete(key);
    }
  }

  /** @param folder ends with "/", and "0" is the next character in sort order */
  deleteFolder(folder: string): void {
    this.deleteRange({ start: folder, end: `${folder.slice(0, -1)}0` });
  }

  emit(queue: string, event: string, fields: QueueEvent = {}): void {
    this.events.push([queue, { event, ...fields }]);
  }
}
