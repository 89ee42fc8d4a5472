/** The reports of `job.progress` in one run. */

/** Sends a report, and never rejects. */
type SendReport = (progress: string, signal: AbortSignal) => Promise<void>;

export class ProgressReports {
  readonly #send: SendReport;
  readonly #stop = new AbortController();
  #unsent: string | undefined;
  #ended = Promise.resolve();

  constructor(send: SendReport) {
    this.#send = send;
  }

  /** Resolves when each report so far is answered, has failed or was dropped. */
  get ended(): Promise<void> {
    return this.#ended;
  }

  /** Of the reports that are made while one is under way, only the last is sent. Never rejects. */
  add(progress: string): Promise<void> {
    if (this.#unsent === undefined) this.#ended = this.#ended.then(() => this.#sendLast());
    this.#unsent = progress;
    return this.#ended;
  }

  /** Sends the last report now, so that a call that ends the run can follow it. */
  flush(): void {
    const sent = this.#sendLast();
    if (sent !== undefined) this.#ended = this.#ended.then(() => sent);
  }

  /** Gives up the reports that have no answer yet, and all later ones. */
  drop(): void {
    this.#stop.abort();
  }

  #sendLast(): Promise<void> | undefined {
    const progress = this.#unsent;
    this.#unsent = undefined;
    return progress === undefined ? undefined : this.#send(progress, this.#stop.signal);
  }
}
