/**
 * What a seed draws: its features, their settings, and its faults (A. Groce et al., "Swarm
 * Testing", 2012). A feature that is always on hides the bugs that need its absence. For example, a
 * client that keeps reading never lets its session expire.
 */

import { type Fault, type FaultKind, drawFaults } from '../../../../apps/testing/faults/faults.js';
import { Random } from '../../../../apps/testing/random.js';
import { ACTORS } from './actors/actors.js';

/** The features beside the actors, and how much likelier each is than an actor. */
const SETTINGS = {
  users: 2,
  'operations-limit': 1.6,
  'requests-limit': 1,
  'bytes-limit': 0.9,
  'several-clients': 0.9,
  gateway: 0.7,
  proxy: 1,
  impatience: 1,
  'client-options': 1.4,
  'late-messages': 1.5,
  'late-claims': 0.5,
  bulk: 0.7,
  thrifty: 2.4,
  'unbatched-calls': 0.3,
  'small-buffers': 0.5,
  'short-sessions': 0.5,
  snapshots: 0.6,
  'lasting-outage': 0.6,
  'host-probes': 1.5,
  'sick-leaders': 0.6,
} as const;

export type Setting = keyof typeof SETTINGS;

export const FEATURES = [...Object.keys(SETTINGS), ...ACTORS.map(({ name }) => name)];

/** They leave a majority of three nodes or more, or end within a moment. */
const BRIEF_FAULTS: readonly FaultKind[] = [
  'crash-leader',
  'crash-leader',
  'crash',
  'quick-restart',
  'graceful-stop-leader',
  'transfer',
  'isolate-leader',
  'pause-leader',
  'disk-stall-leader',
  'connection-loss',
];
/** The length of a series of faults of any kind. */
const SERIES_MS = 2000;

/** The random numbers of one feature, which are the same whatever else is on. */
export class Draws extends Random {
  readonly settings: string[] = [];

  constructor(seed: number, name: string) {
    super(Buffer.from(name).reduce((hash, byte) => Math.imul(hash ^ byte, 0x01000193), seed));
  }

  /** Like `pick`, and the report of the run shows the choice. */
  choose<const T extends string | number | boolean>(name: string, values: readonly T[]): T {
    return this.show(name, this.pick(values));
  }

  /** Adds a drawn value to the report of the run. */
  show<T>(name: string, value: T): T {
    this.settings.push(`${name}=${typeof value === 'string' ? value : JSON.stringify(value)}`);
    return value;
  }
}

export class Plan {
  readonly nodes: number;
  /** For how long the actors start new work. */
  readonly activeMs: number;
  /** Their times count from the start of the actors. */
  readonly faults: readonly Fault[];
  readonly cluster: Draws;
  readonly #features = new Map<string, Draws>();

  constructor(seed: number, without: readonly string[] = []) {
    const cluster = (this.cluster = new Draws(seed, 'cluster'));
    this.nodes = cluster.choose('nodes', [1, 1, 2, 3, 3, 3, 3, 3, 5]);
    this.activeMs = cluster.choose('activeMs', [2000, 2000, 5000, 5000, 12_000]);
    this.faults = drawSwarmFaults(cluster.fork(), this.activeMs);
    const share = cluster.pick([0.15, 0.25, 0.4]);
    const actors = ACTORS.map(({ name, weight = 1 }) => [name, weight * 0.6] as const);
    for (const [name, weight] of [...Object.entries(SETTINGS), ...actors]) {
      const draws = new Draws(seed, name);
      if (draws.chance(share * weight) && !without.includes(name)) this.#features.set(name, draws);
    }
  }

  /** Undefined if the feature is off. */
  find(name: Setting | (string & {})): Draws | undefined {
    return this.#features.get(name);
  }

  has(name: Setting): boolean {
    return this.#features.has(name);
  }

  /** The features that are on, with the settings that they have drawn so far. */
  get features(): ReadonlyMap<string, readonly string[]> {
    const all = [['cluster', this.cluster] as const, ...this.#features];
    return new Map(all.map(([name, { settings }]) => [name, settings]));
  }
}

/** The first seed from this one on that draws all of these features. */
export function findSeed(features: readonly string[], from: number): number {
  const unknown = features.find((name) => !FEATURES.includes(name));
  if (unknown !== undefined) throw new RangeError(`there is no feature ${unknown}`);
  for (let seed = from; ; seed += 1) {
    const plan = new Plan(seed);
    if (features.every((name) => plan.find(name) !== undefined)) return seed;
  }
}

/** No faults, a few that clients must not notice, or a series of any kind, which excuses more. */
function drawSwarmFaults(random: Random, activeMs: number): Fault[] {
  const mode = random.pick(['none', 'brief', 'brief', 'series', 'series']);
  if (mode === 'series') {
    const startMs = random.between(0, activeMs - SERIES_MS);
    return drawFaults(random, SERIES_MS).map((fault) => ({ ...fault, atMs: startMs + fault.atMs }));
  }
  const faults: Fault[] = [];
  for (
    let atMs = random.between(0, 0.6 * activeMs);
    mode === 'brief' && atMs < activeMs;
    atMs += random.between(5000, 12_000)
  ) {
    const [kind, durationMs] = [random.pick(BRIEF_FAULTS), random.between(50, 900)];
    faults.push({ atMs, kind, durationMs, roll: random.integer(0, 2 ** 30) });
  }
  return faults;
}
