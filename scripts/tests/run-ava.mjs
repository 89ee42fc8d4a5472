/** Starts ava, and collects what it reports by `sendEvents` in ava.config.js. */
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { ROOT } from '../prepare.mjs';
import { capture, killGroup } from './commands.mjs';

/** Hundreds of processes load the same files: Node.js 22 and later keep here what V8 compiled. */
export const COMPILE_CACHE = path.join(ROOT, 'dist/compile-cache');

/**
 * For how long no test of a run may end. The longest tests of `test/release/` run other suites, or
 * install from git. The tests `jobs` allow themselves 30 ms for each job, and 100 ms for each
 * order.
 */
function calculateStallMs(args) {
  if (!args.some((arg) => /(test|suites\/\w+)\/(real|release)\//.test(arg))) return 360_000;
  return 960_000 + 30 * (Number(process.env.JOBS) || 0) + 100 * (Number(process.env.ORDERS) || 0);
}

/**
 * Ava warns at every start that `sendEvents` uses an experiment, and has no option to stop that.
 */
function printWithoutNotice(chunk) {
  const notice = /^.*Experiments are enabled\..*\n/m;
  process.stdout.write(notice.test(chunk) ? String(chunk).replace(notice, '') : chunk);
}

function describeStall(child, pending, stallMs) {
  const { stdout } = spawnSync('ps', ['-A', '-o', 'pgid=,args='], { encoding: 'utf8' });
  const processes = (stdout ?? '').split('\n').filter((line) => Number.parseInt(line, 10) === child.pid);
  const lines = [`The first unfinished test is: ${[...pending][0] ?? 'none'}`, ...processes];
  return `No test has ended for ${stallMs / 1000} s. ${lines.join('\n  ')}\n`;
}

/**
 * Resolves with `{ passed, failed, skipped, failures, durationMs, output }`. The first three are
 * counts. A failure has the `title` of a test, and its `file` if the test was a part of a suite.
 */
export async function runAva(args, env, { onPass, showsOutput = false } = {}) {
  const result = { passed: 0, skipped: 0, failures: [] };
  const startMs = performance.now();
  const [fileByTitle, pending] = [new Map(), new Set()];
  const stallMs = calculateStallMs(args);
  let file;
  let stall = '';

  function record({ type, title, skip, todo }) {
    if (type === 'declared-test' && todo) file = title;
    else if (type === 'declared-test') fileByTitle.set(title, file);
    else if (type === 'selected-test' && skip) result.skipped += 1;
    else if (type === 'selected-test' && !todo) pending.add(title);
    else if (type === 'test-failed') result.failures.push({ title, file: fileByTitle.get(title) });
    else if (type === 'test-passed') {
      result.passed += 1;
      onPass?.();
    }
    if (type === 'test-passed' || type === 'test-failed') pending.delete(title);
  }

  // If this is set, each start of Node.js 20 takes 70 ms longer. Only downloads need it.
  const { NODE_EXTRA_CA_CERTS, ...inherited } = process.env;
  const { code, output } = await capture([path.join(ROOT, 'node_modules/.bin/ava'), ...args], {
    env: {
      ...inherited,
      TEST_EXTRA_CA_CERTS: NODE_EXTRA_CA_CERTS,
      NODE_COMPILE_CACHE: COMPILE_CACHE,
      TEST_BUILT_ROOT: ROOT,
      ...env,
    },
    hasChannel: true,
    onSpawn(child) {
      // Ava's own `timeout` no longer works after a test has set its own one.
      const watchdog = setTimeout(() => {
        stall = describeStall(child, pending, stallMs);
        if (showsOutput) console.log(stall);
        killGroup(child, 'SIGKILL');
      }, stallMs);
      child.once('exit', () => clearTimeout(watchdog));
      if (showsOutput) child.stdout.on('data', printWithoutNotice);
      if (showsOutput) child.stderr.pipe(process.stderr);
      child.on('message', (event) => {
        record(event);
        watchdog.refresh();
      });
    },
  });
  // Crashes, failed hooks and errors outside of tests only show in the exit code.
  const failed = code === 0 ? 0 : Math.max(result.failures.length, 1);
  return { ...result, failed, durationMs: performance.now() - startMs, output: output + stall };
}
