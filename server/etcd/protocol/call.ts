import type { Caller, ClientService } from '../../service/service.js';

/** The context of one call, as its handler sees it. */
export class Call {
  /** The store, restricted to what this client may do. */
  readonly service: ClientService;
  /** The name and address of the client, for the audit trail. */
  readonly by: Caller;
  readonly #unsubscribe: () => void;
  #isAborted = false;
  /** Created on demand, since that takes 10 µs, and most calls don't need it. */
  #controller: AbortController | undefined;

  constructor(service: ClientService, by: Caller = {}, subscribe: Subscribe = () => () => undefined) {
    this.service = service;
    this.by = by;
    this.#unsubscribe = subscribe(() => this.abort());
  }

  /** Aborted when the client disconnects, or its rights change. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.#isAborted) this.#controller.abort();
    return this.#controller.signal;
  }

  /** Must be called when the client disconnects. */
  abort(): void {
    this.#isAborted = true;
    this.#unsubscribe();
    this.#controller?.abort();
  }
}

/** Calls `end` when the rights of the client change. Returns a function that unsubscribes. */
type Subscribe = (end: () => void) => () => void;
