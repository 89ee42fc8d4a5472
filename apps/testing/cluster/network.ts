/**
 * The simulated network: each direction of a link may lose, delay, duplicate and reorder messages,
 * or be cut.
 */

import { Random } from '../random.js';
import type { World } from '../world.js';

export interface LinkQuality {
  readonly delayMs: readonly [min: number, max: number];
  readonly loss: number;
  readonly duplicated: number;
  /** The share of messages that take ten times as long, and are overtaken. */
  readonly late: number;
}

export const GOOD_LINK: LinkQuality = { delayMs: [0.05, 0.5], loss: 0, duplicated: 0, late: 0 };

/** What is wrong with one machine's link, in both directions. */
export interface LinkFault {
  readonly delayMs?: number;
  /** The share of packets that are lost. A connection repeats them, and later ones wait. */
  readonly loss?: number;
  /** Larger messages vanish, as with a wrong MTU. */
  readonly bytesMax?: number;
}

/** What a `LinkFault` has to know about a message. */
export interface Packet {
  /** On a faulty link, the messages of one connection keep their order. */
  readonly connection?: 'raft' | 'control' | 'ping';
  readonly countBytes?: () => number;
}

/** TCP's shortest retransmission timeout, which doubles with each further loss. */
const RETRANSMIT_MS = 200;

export class Network {
  quality: LinkQuality = GOOD_LINK;
  /** The share of messages on a connection that are delayed, and by how much. */
  stalls: { readonly share: number; readonly delayMs: readonly [min: number, max: number] } | undefined;
  /** The time that a message needs for the way alone, in addition to the delays of `quality`. */
  distanceMs: (from: string, to: string) => number = () => 0;
  readonly #world: World;
  readonly #random: Random;
  /** Pings have their own random numbers, so that they don't change the fate of other messages. */
  readonly #pingRandom = new Random(1);
  readonly #faults = new Map<string, LinkFault>();
  /** When the last message of each connection on a faulty link arrives. */
  readonly #lastArrivalMs = new Map<string, number>();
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

  /** Lasts until `repairLinks`, since every random network fault ends with `heal`. */
  degradeLink(id: string, fault: LinkFault): void {
    this.#faults.set(id, fault);
  }

  repairLinks(): void {
    this.#faults.clear();
    this.#lastArrivalMs.clear();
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
  send(from: string, to: string, deliver: () => void, packet: Packet = {}): void {
    const { loss, duplicated } = this.quality;
    if (this.isCut(from, to) || this.#random.chance(loss)) return;
    // A cut also loses messages in flight.
    const arrived = (): void => {
      if (!this.isCut(from, to)) deliver();
    };
    this.#arrive(from, to, arrived, packet);
    if (this.#random.chance(duplicated) && this.#mayDuplicate) this.#arrive(from, to, arrived, packet);
  }

  /**
   * Sends over a connection: the message arrives once, or the connection breaks (false). On a
   * silent link, neither happens.
   */
  sendOnce(from: string, to: string, deliver: () => void, packet: Packet = {}): boolean {
    const random = this.#randomFor(packet);
    if (this.#silent.has(`${from}>${to}`)) return true;
    if (this.isCut(from, to) || random.chance(this.quality.loss)) return false;
    const { stalls } = this;
    const isStalled = stalls !== undefined && random.chance(stalls.share);
    this.#arrive(from, to, deliver, packet, isStalled ? random.between(...stalls.delayMs) : 0);
    return true;
  }

  #randomFor({ connection }: Packet): Random {
    return connection === 'ping' ? this.#pingRandom : this.#random;
  }

  #arrive(from: string, to: string, deliver: () => void, packet: Packet, stalledMs = 0): void {
    const random = this.#randomFor(packet);
    const { delayMs, late } = this.quality;
    const [min, max] = delayMs;
    const fixedMs = stalledMs + this.distanceMs(from, to);
    const delay = fixedMs + random.between(min, max) * (random.chance(late) ? 10 : 1);
    const slow = this.#slowTo.get(to);
    const totalMs = delay + (slow === undefined ? 0 : random.between(0.5, 1) * slow);
    const fault = from === to ? undefined : (this.#faults.get(from) ?? this.#faults.get(to));
    if (fault === undefined) this.#world.after(totalMs, deliver);
    else if (fault.bytesMax === undefined || (packet.countBytes?.() ?? 0) <= fault.bytesMax)
      this.#world.after(this.#addFault(`${from}>${to}`, packet, fault, totalMs), deliver);
  }

  /** Returns the delay of a message that would take `usualMs` without the fault. */
  #addFault(link: string, packet: Packet, { delayMs = 0, loss = 0 }: LinkFault, usualMs: number): number {
    const { nowMs } = this.#world;
    let arrivalMs = nowMs + usualMs + delayMs;
    for (let waitMs = RETRANSMIT_MS; this.#randomFor(packet).chance(loss); waitMs *= 2) arrivalMs += waitMs;
    if (packet.connection === undefined) return arrivalMs - nowMs;
    const key = `${link} ${packet.connection}`;
    arrivalMs = Math.max(arrivalMs, (this.#lastArrivalMs.get(key) ?? 0) + 0.001);
    this.#lastArrivalMs.set(key, arrivalMs);
    return arrivalMs - nowMs;
  }
}
