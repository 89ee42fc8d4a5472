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

test('an RPC address is reported from its second failed probe until it answers', async (t) => {
  t.deepEqual(await reportAfter('closed', 'closed', 'closed', 'answers'), [false, true, true, false]);
  t.deepEqual(await reportAfter('closed', 'closed', 'down'), [false, true, false]);
});

test('single failed probes, a restart and an election report no RPC address', async (t) => {
  t.false((await reportAfter('closed', 'answers', 'closed', 'answers')).includes(true));
  t.false((await reportAfter('closed', 'down', 'down, new term', 'down', 'answers')).includes(true));
});
