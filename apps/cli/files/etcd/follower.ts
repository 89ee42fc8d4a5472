/** `--follow`: copies the changes of a running source until its writers have stopped. */

import { setTimeout as delay } from 'node:timers/promises';
import { keyFromBytes } from '../../../../api/byte-keys.js';
import { messageOf } from '../../../../configs/problem.js';
import { openStdin, type Context } from '../../context.js';
import { warn } from '../../output.js';
import type { Copier } from './copier.js';
import type { Change, LiveSource } from './stores.js';

/** Beyond this, the changes wait in the history of the source. */
const QUEUED_BYTES_MAX = 256 << 20;
/** What a change takes in memory besides its key and value. */
const CHANGE_BYTES = 400;
const POLL_MS = 50;
/** A source that has not changed for this long counts as stopped. */
const QUIET_MS = 1000;
const REMINDER_MS = 5000;

export class Follower {
  readonly #source: LiveSource;
  readonly #copier: Copier;
  readonly #context: Context;
  #queue: Change[] = [];
  #queuedBytes = 0;
  #failure: { readonly error: unknown } | undefined;
  #isLost = false;
  #newest: Change | undefined;
  /** The target has all changes up to this revision of the source. */
  #revision: number;

  /** Watches at once, since the source may compact its history during the first copy. */
  constructor(context: Context, source: LiveSource, copier: Copier, revision: number) {
    this.#context = context;
    this.#source = source;
    this.#copier = copier;
    this.#revision = revision;
    this.#watch().catch((error: unknown) => (this.#failure ??= { error }));
  }

  /** Resolves when the user has pressed Enter. */
  async followUntilEnter(): Promise<void> {
    const { revision } = await this.#source.status();
    await this.#copyWhile(() => this.#revision < revision);
    warn(
      `the copy is up to date, and follows ${this.#source.name}; stop all its writers, then ` + 'press Enter',
    );
    let isPressed = false;
    readEnter(this.#context).then(
      () => (isPressed = true),
      (error: unknown) => (this.#failure ??= { error }),
    );
    await this.#copyWhile(() => !isPressed);
  }

  /** Resolves when the source is quiet and the target has all its changes. */
  async catchUp(): Promise<void> {
    for (let remindAtMs = 0; ;) {
      const { revision } = await this.#source.status();
      const endMs = performance.now() + QUIET_MS;
      await this.#copyWhile(() => this.#revision < revision || performance.now() < endMs);
      if (this.#revision === revision && (await this.isUpToDate())) return;
      if (this.#newest === undefined || performance.now() < remindAtMs) continue;
      warn(
        `don't switch yet: ${this.#source.name} is still being written to, for example the key ` +
          keyFromBytes(this.#newest.key),
      );
      remindAtMs = performance.now() + REMINDER_MS;
    }
  }

  async isUpToDate(): Promise<boolean> {
    return (await this.#source.status()).revision <= this.#revision;
  }

  async #copyWhile(holds: () => boolean): Promise<void> {
    while (holds()) {
      if (this.#failure !== undefined) throw this.#failure.error;
      const changes = this.#queue;
      [this.#queue, this.#queuedBytes] = [[], 0];
      // Without changes, it still renews the leases.
      await this.#copier.apply(changes);
      this.#newest = changes.at(-1) ?? this.#newest;
      this.#revision = this.#newest?.modRevision ?? this.#revision;
      if (changes.length === 0) await delay(POLL_MS, undefined, { signal: this.#context.signal });
    }
  }

  async #watch(): Promise<void> {
    const onLost = (error: unknown): void => {
      if (!this.#isLost) warn(`the copy is falling behind: ${messageOf(error)}`);
      this.#isLost = true;
    };
    for await (const changes of this.#source.watch(this.#revision, onLost)) {
      if (this.#isLost) warn(`the copy is following ${this.#source.name} again`);
      this.#isLost = false;
      for (const change of changes) {
        this.#queue.push(change);
        this.#queuedBytes += CHANGE_BYTES + change.key.length + (change.value?.length ?? 0);
      }
      while (this.#queuedBytes > QUEUED_BYTES_MAX)
        await delay(POLL_MS, undefined, { signal: this.#context.signal });
    }
  }
}

async function readEnter(context: Context): Promise<void> {
  for await (const chunk of openStdin(context)) if (chunk.includes('\n')) return;
  throw new Error(
    'standard input was closed, but --follow waits for Enter; run it in a terminal, or keep the ' +
      'pipe open',
  );
}
