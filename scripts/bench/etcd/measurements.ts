/** The saved results of `npm run bench -- etcd`, and the figures that follow from them. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { RESULTS } from '../command.js';
import { ratioOf, type Spread } from '../report/spread.js';
import type { Origin } from '../report/format.js';
import type { Sample } from './go-load.js';
import type { Samples } from './rounds.js';
import { WORKS, type Work } from './works.js';

export interface Measurement extends Samples {
  /** The name of a work. */
  readonly work: string;
  readonly origin: Origin;
}

export interface Row extends Samples {
  readonly work: Work;
  /** Of the rate of quorumkv to that of etcd. */
  readonly ratio: Spread;
}

export function readMeasurements(): Measurement[] {
  return JSON.parse(readFileSync(path.join(RESULTS, 'etcd.json'), 'utf8')) as Measurement[];
}

export const perSecond = ({ count, seconds }: Sample): number => count / seconds;

/** In the order of the works. */
export function toRows(measurements: readonly Measurement[]): Row[] {
  return WORKS.flatMap((work) => {
    const { quorumkv = [], etcd = [] } = measurements.find((one) => one.work === work.name) ?? {};
    const ratio = ratioOf(quorumkv.map(perSecond), etcd.map(perSecond));
    return ratio === undefined ? [] : [{ work, quorumkv, etcd, ratio }];
  });
}
