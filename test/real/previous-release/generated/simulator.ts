/**
 * The simulator of a build, with its SDK and its nodes. No release's `simulateCluster` has rate
 * limits, so a copy of its folder gets them by one change of text, as a mutant does.
 */

import { cpSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import type { codecs } from 'quorumkv';
import type { SimulatedCluster, SimulationOptions } from '../../../../apps/testing/index.js';
import type { RateLimits } from '../../../../server/admission/rate.js';
import type { Scope } from '../../../support/shared-fixture.js';
import { temporaryFolder } from '../../programs.js';

export type Limits = Partial<RateLimits>;

export interface Simulator {
  readonly codecs: typeof codecs;
  /** The limits hold for the cluster that was started last. */
  start(options: SimulationOptions, limits: Limits): SimulatedCluster;
}

const SERVER = 'apps/testing/http/server.js';
/** The options of a simulated node's middleware. */
const WITHOUT_LIMITS = '{ service, config, logger }';
const WITH_LIMITS = `{
  service,
  config: { ...config, limits: { ...config.limits, ...current.limits } },
  logger,
  authenticator: new Authenticator(config, new Users(logger)),
}`;
const ADDED = `
import { Authenticator } from '../../../server/access/authenticator.js';
import { Users } from '../../../server/access/users.js';
export const current = { limits: {} };
`;

/** @param clone a built clone, which stays as it is */
export async function loadSimulator(scope: Scope, clone: string): Promise<Simulator> {
  const [built, copy] = [path.join(clone, 'dist'), temporaryFolder(scope)];
  cpSync(path.join(built, 'apps/testing'), path.join(copy, 'apps/testing'), { recursive: true });
  for (const name of readdirSync(built))
    if (name !== 'apps' && name !== 'package.json')
      symlinkSync(path.join(built, name), path.join(copy, name));
  symlinkSync(path.join(clone, 'node_modules'), path.join(copy, 'node_modules'));
  writeFileSync(path.join(copy, 'package.json'), '{"type": "module"}');

  const parts = readFileSync(path.join(copy, SERVER), 'utf8').split(WITHOUT_LIMITS);
  if (parts.length !== 2) throw new Error(`${SERVER} of ${clone} must have "${WITHOUT_LIMITS}" once`);
  writeFileSync(path.join(copy, SERVER), ADDED + parts.join(WITH_LIMITS));

  const load = async <T>(file: string) => (await import(pathToFileURL(path.join(copy, file)).href)) as T;
  const { current } = await load<{ current: { limits: Limits } }>(SERVER);
  const { simulateCluster } = await load<{
    simulateCluster: (options: SimulationOptions) => SimulatedCluster;
  }>('apps/testing/index.js');
  return {
    codecs: (await load<Pick<Simulator, 'codecs'>>('client/codec.js')).codecs,
    start(options, limits) {
      current.limits = limits;
      return simulateCluster(options);
    },
  };
}
