import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import test from 'ava';
import { ROOT } from '../../../../scripts/launcher/cluster.js';

test('examples/scheduler.mjs: another instance takes over from a killed one, and no job runs twice', async (t) => {
  const options = { cwd: ROOT, timeout: 100_000 };
  const { stdout, stderr } = await promisify(execFile)(process.execPath, ['examples/scheduler.mjs'], options);
  t.is(stderr, '');
  const [before = '', killed = '', after = ''] = stdout.split(/^(\w) is killed$/m);
  const jobsIn = (text: string) =>
    [...text.matchAll(/^(\w) runs job \d+, due at (\S+)$/gm)].map(([, id, dueAt]) => ({ id, dueAt }));
  t.is(jobsIn(before).at(-1)?.id, killed, stdout);
  t.true(jobsIn(after).filter(({ id }) => id !== killed).length >= 3, stdout);
  const jobs = jobsIn(stdout).map(({ dueAt }) => dueAt);
  t.is(new Set(jobs).size, jobs.length, stdout);
  t.regex(after, /^2 instances have stopped$/m);
});
