import test from 'ava';
import { RpcMonitor } from '../../../server/rpc/rpc-monitor.js';

type Round = 'answers' | 'closed' | 'down' | 'down, new term';

/** Whether the leader reports its member after each round of probes. */
async function reportAfter(...rounds: readonly Round[]): Promise<boolean[]> {
  const progress = { contactTick: 0 };
  const current = { role: 'leader', progress: new Map([['n2', progress]]) };
  const state = { term: 1, current, configuration: { members: [] } };
  let reason: string | undefined;
  let run = (): Promise<unknown> => Promise.resolve();
  const logger = { info: () => undefined, warn: () => undefined };
  const monitor = new RpcMonitor({ probe: () => Promise.resolve(reason) }, logger);
  monitor.start(
    { state, raftStatus: {}, schedule: (_: number, task: typeof run) => (run = task) } as never,
    50,
  );
  const reports = [];
  for (const round of rounds) {
    reason = round === 'answers' ? undefined : 'refused';
    if (round !== 'down') progress.contactTick += 1;
    if (round === 'down, new term') state.term += 1;
    await run();
    reports.push(monitor.listUnreachable().length > 0);
  }
  return reports;
}

const FOUR_FAILURES: readonly Round[] = ['closed', 'closed', 'closed', 'closed'];

test('an RPC address is reported from its fifth failed probe until it answers', async (t) => {
  const later = async (...rounds: Round[]) => (await reportAfter(...FOUR_FAILURES, ...rounds)).slice(3);
  t.deepEqual(await later('closed', 'closed', 'answers'), [false, true, true, false]);
  t.deepEqual(await later('closed', 'down'), [false, true, false]);
});

test('a few failed probes, a restart and an election report no RPC address', async (t) => {
  for (const round of ['answers', 'down', 'down, new term'] as const)
    t.false((await reportAfter(...FOUR_FAILURES, round, 'closed', 'answers')).includes(true), round);
});
