/** Compares the plans of reverts with a model that remembers every state, under tiny rules. */

import assert from 'node:assert/strict';
import type { ExecutionContext } from 'ava';
import type { KeepHistoryOptions } from 'quorumkv-client';
import { PlanError, type Plan } from '../../../../apps/cli/config/plan.js';
import { planReturn, planUndo } from '../../../../apps/cli/config/revert-prefix.js';
import { Random } from '../../../../apps/testing/random.js';
import { startScene, type Scene } from './scene.js';

/** The value of a missing key is null. */
type State = Readonly<Record<string, string | null>>;

interface Deploy {
  readonly revision: number;
  readonly before: State;
  readonly after: State;
}

interface Step {
  readonly rule?: KeepHistoryOptions;
  /** They are one transaction, which may delete a key and create it again. */
  readonly writes: readonly State[];
}

interface Story {
  readonly steps: readonly Step[];
  /** The rule drops nothing, so only the model may cause a refusal. */
  readonly isAmple?: boolean;
  /** The number of steps after the compaction. */
  readonly recentSteps?: number;
}

const NAMES = ['a', 'b', 'c', 'd'];

/** Few seeds draw these, in which no kept change shows that `a` was deleted. */
const RARE_STORIES: readonly Story[] = [
  { steps: [{ writes: [{ a: '1', b: '1' }] }, { writes: [{ a: null }] }, { rule: {}, writes: [] }] },
  {
    steps: [
      { rule: { changesMax: 1 }, writes: [{ a: '1', b: '1' }] },
      { writes: [{ a: null }, { a: '2' }] },
      { rule: { changesMax: 20 }, writes: [] },
    ],
  },
];

/** Rejects with an `AssertionError` at the first wrong plan, or needless refusal. */
export async function checkReverts(t: ExecutionContext, seeds: number) {
  const scene = await startScene(t);
  const counts = { planned: 0, refused: 0 };
  const stories = [...RARE_STORIES, ...Array.from({ length: seeds }, (_, at) => drawStory(at + 1))];
  for (const [at, story] of stories.entries()) {
    const { isAmple = false } = story;
    const prefix = `${at}/prod/`;
    const deploys = await play(scene, `${at}/`, story);
    const present = deploys.at(-1)!.after;
    const check = async (what: string, planning: Promise<Plan>, expected: State | undefined) => {
      const plan = await planning.catch((error: unknown) => {
        if (!(error instanceof PlanError)) throw error;
        assert.ok(!isAmple || expected === undefined, `story ${at} refuses ${what}: ${error.message}`);
      });
      counts[plan === undefined ? 'refused' : 'planned'] += 1;
      if (plan === undefined) return;
      const changes = Object.fromEntries(plan.changes.map(({ key, to }) => [key, to?.value ?? null]));
      assert.deepEqual({ ...present, ...changes }, expected, `story ${at} has a wrong plan for ${what}`);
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
    await scene.client.removeHistoryRule(`${at}/`);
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

function drawStory(seed: number): Story {
  const random = new Random(seed);
  const isAmple = seed % 4 === 1;
  const drawWrite = (chance: number): State =>
    Object.fromEntries(
      NAMES.filter(() => random.chance(chance)).map((name) => [
        name,
        random.pick([null, null, '1', '2', '3'.repeat(300)]),
      ]),
    );
  const steps = Array.from({ length: 7 }, (_, at): Step => ({
    ...(!isAmple &&
      random.chance(at === 0 ? 0.7 : 0.3) && {
        rule: { changesMax: random.pick([1, 2, 3, 20]), bytesMax: random.pick([1024, 100_000]) },
      }),
    writes: [drawWrite(at === 0 ? 0.8 : 0.3), drawWrite(0.15)],
  }));
  // The first step parts the deploys from the changes that earlier stories have dropped.
  if (isAmple) steps.unshift({ rule: {}, writes: [] });
  return { steps, isAmple, recentSteps: random.pick([0, 0, 2]) };
}

async function play(
  { client, write, compact }: Scene,
  folder: string,
  { steps, recentSteps = 0 }: Story,
): Promise<Deploy[]> {
  const withPrefix = (state: State): State =>
    Object.fromEntries(Object.entries(state).map(([name, value]) => [`${folder}prod/${name}`, value]));
  const deploys: Deploy[] = [];
  let state = withPrefix(Object.fromEntries(NAMES.map((name) => [name, null])));
  for (const { rule, writes } of steps) {
    if (rule !== undefined) await client.keepHistory(folder, rule);
    const before = state;
    const revision = await write({ [`${folder}busy`]: '' }, ...writes.map(withPrefix));
    for (const written of writes) state = { ...state, ...withPrefix(written) };
    deploys.push({ revision, before, after: state });
    if (deploys.length === steps.length - recentSteps) await compact();
  }
  return deploys;
}
