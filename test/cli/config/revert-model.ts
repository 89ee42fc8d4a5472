/** Compares the plans of reverts with a model that remembers every state, under tiny rules. */

import assert from 'node:assert/strict';
import type { ExecutionContext } from 'ava';
import { PlanError, type Plan } from '../../../apps/cli/config/plan.js';
import { planReturn, planUndo } from '../../../apps/cli/config/revert-prefix.js';
import { Random } from '../../../apps/testing/random.js';
import { startScene, type Scene } from './scene.js';

/** The value of a missing key is null. */
type State = Readonly<Record<string, string | null>>;

interface Deploy {
  readonly revision: number;
  readonly before: State;
  readonly after: State;
}

/** Rejects with an `AssertionError` at the first wrong plan, or needless refusal. */
export async function checkReverts(t: ExecutionContext, seeds: number) {
  const scene = await startScene(t);
  const counts = { planned: 0, refused: 0 };
  for (let seed = 1; seed <= seeds; seed += 1) {
    const prefix = `${seed}/prod/`;
    const isAmple = seed % 4 === 1;
    const deploys = await deployAtRandom(scene, seed, isAmple);
    const present = deploys.at(-1)!.after;
    const check = async (what: string, planning: Promise<Plan>, expected: State | undefined) => {
      const plan = await planning.catch((error: unknown) => {
        if (!(error instanceof PlanError)) throw error;
        assert.ok(!isAmple || expected === undefined, `seed ${seed} refuses ${what}: ${error.message}`);
      });
      counts[plan === undefined ? 'refused' : 'planned'] += 1;
      if (plan === undefined) return;
      const changes = Object.fromEntries(plan.changes.map(({ key, to }) => [key, to?.value ?? null]));
      assert.deepEqual({ ...present, ...changes }, expected, `seed ${seed} has a wrong plan for ${what}`);
    };
    for (const deploy of deploys) {
      const { revision, after } = deploy;
      await check(`--revision ${revision}`, planUndo(scene.caller, prefix, revision), undo(deploy, present));
      const hadKeys = Object.values(after).some((value) => value !== null);
      await check(
        `--to ${revision}`,
        planReturn(scene.caller, prefix, revision),
        hadKeys ? after : undefined,
      );
    }
    await scene.client.removeHistoryRule(`${seed}/`);
  }
  return counts;
}

/** Undefined if the undo must be refused. */
function undo({ before, after }: Deploy, present: State): State | undefined {
  const keys = Object.keys(present).filter((key) => before[key] !== after[key]);
  if (keys.length === 0 || keys.some((key) => ![before[key], after[key]].includes(present[key])))
    return undefined;
  return { ...present, ...Object.fromEntries(keys.map((key) => [key, before[key] ?? null])) };
}

/** Unless the rule `isAmple`, it may come late, and its limits are tiny and change. */
async function deployAtRandom(
  { client, write, compact }: Scene,
  seed: number,
  isAmple: boolean,
): Promise<Deploy[]> {
  const random = new Random(seed);
  const keys = ['a', 'b', 'c', 'd'].map((name) => `${seed}/prod/${name}`);
  const drawStep = (chance: number): State =>
    Object.fromEntries(
      keys
        .filter(() => random.chance(chance))
        .map((key) => [key, random.pick([null, null, '1', '2', '3'.repeat(300)])]),
    );
  const deploys: Deploy[] = [];
  let state: State = Object.fromEntries(keys.map((key) => [key, null]));
  if (isAmple) await client.keepHistory(`${seed}/`);
  const compactAt = random.pick([4, 6, 6]);
  for (let step = 0; step <= 6; step += 1) {
    if (!isAmple && random.chance(step === 0 ? 0.7 : 0.3))
      await client.keepHistory(`${seed}/`, {
        changesMax: random.pick([1, 2, 3, 20]),
        bytesMax: random.pick([1024, 100_000]),
      });
    // One transaction may delete a key, and create it again.
    const [first, second] = [drawStep(step === 0 ? 0.8 : 0.3), drawStep(0.15)];
    const revision = await write({ [`${seed}/busy`]: '' }, first, second);
    const after = { ...state, ...first, ...second };
    deploys.push({ revision, before: state, after });
    state = after;
    if (step === compactAt) await compact();
  }
  return deploys;
}
