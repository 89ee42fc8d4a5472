import type { Caller, JudgedService } from '../../service/service.js';

/** The caller, as far as a method needs to know it. */
export class Call {
  /** The store, restricted to what this client may do. */
  readonly service: JudgedService;
  /** Its name is that of its token. */
  readonly by: Caller;
  readonly #forget: () => void;
  #hasLeft = false;
  /** Created on demand, since that takes 10 µs, and most calls don't need it. */
  #leaving: AbortController | undefined;

  constructor(service: JudgedService, by: Caller = {}, follow: Follow = () => () => undefined) {
    this.service = service;
    this.by = by;
    this.#forget = follow(() => this.leave());
  }

  /** Aborted when the client disconnects, or its rights change. */
  get gone(): AbortSignal {
    this.#leaving ??= new AbortController();
    if (this.#hasLeft) this.#leaving.abort();
    return this.#leaving.signal;
  }

  /** Must be called when the client disconnects. */
  leave(): void {
    this.#hasLeft = true;
    this.#forget();
    this.#leaving?.abort();
  }
}

/** Calls `end` when the rights of the client change; the result forgets it. */
type Follow = (end: () => void) => () => void;
