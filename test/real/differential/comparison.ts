/** Plays sequences on two servers, and tells the shortest story that leads to a difference. */

import { isDeepStrictEqual } from 'node:util';
import type { Player } from './player.js';
import { type Fields, type Step, format, formatStep } from './step.js';

/** A step with the answers of etcd and of the server under test. */
export interface Exchange {
  readonly step: Step;
  readonly expected: Fields;
  readonly actual: Fields;
}

export interface KnownDifference {
  /** The first cell of its row. */
  readonly row: string;
  /** @param story the exchanges of the sequence so far */
  readonly explains: (exchange: Exchange, story: readonly Exchange[]) => boolean;
  /** Whether the servers have different states from then on, which ends the sequence. */
  readonly diverges?: (exchange: Exchange) => boolean;
}

export interface Outcome {
  /** Up to the first difference that is not known, or after which the states differ. */
  readonly exchanges: readonly Exchange[];
  readonly known: readonly KnownDifference[];
  /** The last exchange, if it is such an unknown difference. */
  readonly unknown?: Exchange;
}

const REPLAYS_MAX = 100;

export class Comparison {
  readonly #players: readonly [reference: Player, tested: Player];
  readonly #allowed: readonly KnownDifference[];

  constructor(players: readonly [Player, Player], allowed: readonly KnownDifference[]) {
    this.#players = players;
    this.#allowed = allowed;
  }

  async play(steps: readonly Step[]): Promise<Outcome> {
    const [reference, tested] = this.#players;
    await Promise.all([reference.reset(), tested.reset()]);
    const exchanges: Exchange[] = [];
    const known: KnownDifference[] = [];
    for (const step of steps) {
      const [expected, actual] = await Promise.all([reference.play(step), tested.play(step)]);
      const exchange = { step, expected, actual };
      exchanges.push(exchange);
      if (isDeepStrictEqual(expected, actual)) continue;
      const difference = this.#allowed.find(({ explains }) => explains(exchange, exchanges));
      if (difference === undefined) return { exchanges, known, unknown: exchange };
      known.push(difference);
      if (difference.diverges?.(exchange) === true) break;
    }
    return { exchanges, known };
  }

  /** Leaves out steps, and then parts of transactions, as long as the difference stays. */
  async shrink(failed: Outcome): Promise<Outcome> {
    let shortest = failed;
    let replays = 0;
    const steps = (): readonly Step[] => shortest.exchanges.map(({ step }) => step);
    const tryOut = async (shorter: readonly Step[]): Promise<boolean> => {
      if ((replays += 1) > REPLAYS_MAX) return false;
      const outcome = await this.play(shorter);
      if (classify(outcome) === classify(failed)) shortest = outcome;
      return shortest === outcome;
    };
    for (let size = steps().length - 1; size > 0; size = size === 1 ? 0 : Math.ceil(size / 2))
      for (let end = steps().length - 1; end > 0; end -= size)
        await tryOut([...steps().slice(0, Math.max(0, end - size)), ...steps().slice(end)]);
    for (let at = 0, variants = withoutOneElement(steps()); at < variants.length;)
      if (await tryOut(variants[at] as readonly Step[])) variants = withoutOneElement(steps());
      else at += 1;
    return shortest;
  }
}

/** Copies of the value that each lack one element of one of its lists, at any depth. */
function withoutOneElement(value: unknown): readonly unknown[] {
  if (Array.isArray(value))
    return value.flatMap((element, at) => [
      value.toSpliced(at, 1),
      ...withoutOneElement(element).map((shorter) => (value as unknown[]).with(at, shorter)),
    ]);
  return Object.entries(isFields(value) ? value : {}).flatMap(([field, part]) =>
    withoutOneElement(part).map((shorter) => ({ ...(value as Fields), [field]: shorter })),
  );
}

/** The same for differences that probably have the same cause; undefined without a difference. */
export function classify({ unknown }: Outcome): string | undefined {
  if (unknown === undefined) return undefined;
  const { step, expected, actual } = unknown;
  const field = locate(expected, actual)[0].split('.').at(-1)?.replace(/\d+/, '');
  return JSON.stringify([step.method, field, expected['error'], actual['error']]);
}

/** The first place where two answers differ, as a path and both values. */
function locate(expected: unknown, actual: unknown, path = ''): readonly [string, unknown, unknown] {
  if (!isFields(expected) || !isFields(actual)) return [path, expected, actual];
  const fields = ['error', ...Object.keys({ ...expected, ...actual })];
  const field = fields.find((name) => !isDeepStrictEqual(expected[name], actual[name])) ?? '';
  return locate(expected[field], actual[field], `${path}.${field}`);
}

function isFields(value: unknown): value is Fields {
  return typeof value === 'object' && value !== null;
}

export function tellStory({ exchanges }: Outcome): string {
  const { expected, actual } = exchanges.at(-1)!;
  const [path, wanted, found] = locate(expected, actual);
  return [
    ...exchanges.map(({ step }) => `  ${formatStep(step)}`),
    `  answer${path}`,
    `    expected ${format(wanted)}`,
    `    actual   ${format(found)}`,
  ].join('\n');
}
