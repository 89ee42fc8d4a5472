/** A part of a generated program, which uses one feature. */

import type { codecs, KVClient } from 'quorumkv';
import type { Random } from '../../../../apps/testing/random.js';
import type { Observations } from './observations.js';

export interface SceneContext {
  /** The namespace `SCENE_PREFIX` of the program's client. */
  readonly kv: KVClient;
  /** Creates the client of a process that the scene will end. */
  readonly connect: () => KVClient;
  readonly codecs: typeof codecs;
  /** Never draw in a callback or after a result: every run must get the same program. */
  readonly random: Random;
  readonly seen: Observations;
  readonly sleep: (ms: number) => Promise<void>;
}

export type Scene = (context: SceneContext) => Promise<void>;

export const SCENE_PREFIX = 'scene/';
export const HOUR_MS = 3_600_000;

export async function collect<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}
