/**
 * The simulated network: each direction of a link may lose, delay, duplicate and reorder messages,
 * or be cut.
 */

import type { Random } from '../random.js';
import type { World } from '../world.js';

export interface LinkQuality {
  readonly delayMs: readonly [min: number, max: number];
  readonly loss: number;
  readonly duplicated: number;
  /** The share of messages that take ten times as long, and are overtaken. */
  readonly late: number;
}

export const GOOD_LINK: LinkQuality = { delayMs: [0.05, 0.5], loss: 0, duplicated: 0, late: 0 };

export class Network {
  quality: LinkQuality = GOOD_LINK;
  /** The share of messages on a connection that are delayed, and by how much. */
  stalls: { readonly share: number; readonly delayMs: readonly [min: number, max: number] } | undefined;
  /** The time that a message needs for the way alone, in addition to the delays of `quality`. */
  distanceMs: (from: string, to: string) => number = () => 0;
  readonly #world: World;
  readonly #random: Random;
  /** Delay of all messages to a node, in ms. */
  readonly #slowTo = new Map<string, number>();
  readonly #mayDuplicate: boolean;
  /** The directed links that are cut. */
  readonly #cut = new Set<string>();
  /** The directed links whose connections hang, because their messages vanish without a reset. */
  readonly #silent = new Set<string>();

  constructor(world: World, random: Random, mayDuplicate = true) {
    this.#mayDuplicate = mayDuplicate;
    this.#world = world;
    this.#random = random;
  }

  cut(from: string, to: string): void {
    this.#cut.add(`${from}>${to}`);
  }

  /** Lasts until `endSilences`, since every random network fault ends with `heal`. */
  silence(a: string, b: string): void {
    this.#silent.add(`${a}>${b}`).add(`${b}>${a}`);
  }

  endSilences(): void {
    this.#silent.clear();
  }

  /** Delays everything that is sent to `to` by up to this time, until all faults end. */
  slowDown(to: string, delayMs: number): void {
    this.#slowTo.set(to, delayMs);
  }

  heal(): void {
    this.#cut.clear();
    this.#slowTo.clear();
    this.stalls = undefined;
    this.quality = GOOD_LINK;
  }

  isCut(from: string, to: string): boolean {
    return this.#cut.has(`${from}>${to}`);
  }

  /** Calls `deliver` when something sent now arrives: never, once, or twice. */
  send(from: string, to: string, deliver: () => void): void {
    const { loss, duplicated } = this.quality;
    if (this.isCut(from, to) || this.#random.chance(loss)) return;
    // A cut also loses messages in flight.
    const arrived = (): void => {
      if (!this.isCut(from, to)) deliver();
    };
    this.#arrive(from, to, arrived);
    if (this.#random.chance(duplicated) && this.#mayDuplicate) this.#arrive(from, to, arrived);
  }

  /**
   * Sends over a connection: the message arrives once, or the connection breaks (false). On a
   * silent link, neither happens.
   */
  sendOnce(from: string, to: string, deliver: () => void): boolean {
    if (this.#silent.has(`${from}>${to}`)) return true;
    if (this.isCut(from, to) || this.#random.chance(this.quality.loss)) return false;
    const { stalls } = this;
    const isStalled = stalls !== undefined && this.#random.chance(stalls.share);
    this.#arrive(from, to, deliver, isStalled ? this.#random.between(...stalls.delayMs) : 0);
    return true;
  }

  #arrive(from: string, to: string, deliver: () => void, stalledMs = 0): void {
    const { delayMs, late } = this.quality;
    const [min, max] = delayMs;
    const fixedMs = stalledMs + this.distanceMs(from, to);
    const delay = fixedMs + this.#random.between(min, max) * (this.#random.chance(late) ? 10 : 1);
    const slow = this.#slowTo.get(to);
    this.#world.after(delay + (slow === undefined ? 0 : this.#random.between(0.5, 1) * slow), deliver);
  }
}
