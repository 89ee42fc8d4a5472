/** `kv exec --replace`. It takes another way before Node.js 22.15, so each release runs this. */

import { constants } from 'node:fs';
import type { ExecutionContext } from 'ava';
import { leftOut, onlyOn } from '../../../support/needs.js';
import { longTest } from '../../../support/size.js';
import { startKv } from '../kv.js';
import { TOKEN, startScene } from './scene.js';

const isLinux = process.platform === 'linux';
const ifSupported = onlyOn('Linux, or Node.js 22.15 and later', isLinux || 'execve' in process);
const longOnLinux = isLinux ? longTest : leftOut;

async function start(t: ExecutionContext) {
  const { node, write } = await startScene(t);
  await write({ 'c/A': 'two\nlines, ü', 'c/log.level': 'debug', 'c/OWN': 'stored' });
  const replace = async (...command: string[]) => {
    const args = ['exec', 'c/', '--replace', '--', ...command];
    const { child, done } = startKv(t, node.url, args, { KV_TOKEN: TOKEN, OWN: 'own' });
    child.stdin!.end('input');
    const { code, stdout, stderr } = await done;
    return { pid: child.pid, code, stdout: String(stdout), stderr };
  };
  return { write, replace };
}

ifSupported('with --replace, the command has the process id and the streams of kv', async (t) => {
  const { replace } = await start(t);
  const script = 'echo "$$,$A,$OWN,$1,$(cat)"; echo error >&2; exit 7';
  const { pid, code, stdout, stderr } = await replace('sh', '-c', script, '--', '--json');
  t.deepEqual([code, stdout], [7, `${pid},two\nlines, ü,own,--json,input\n`]);
  t.regex(stderr, /^kv: .* keep their current values: OWN\nerror\n$/);
});

longOnLinux('with --replace, no signal is ignored, streams block, and names keep their dots', async (t) => {
  const { replace } = await start(t);
  const files = ['status', 'fdinfo/0', 'fdinfo/1', 'fdinfo/2'].map((name) => `/proc/self/${name}`);
  const { stdout } = await replace('cat', ...files);
  t.regex(stdout, /^SigBlk:\t0+\nSigIgn:\t0+$/m);
  const flags = stdout.match(/(?<=^flags:\t)\d+/gm) ?? [];
  t.deepEqual(
    flags.map((octal) => Number.parseInt(octal, 8) & constants.O_NONBLOCK),
    [0, 0, 0],
  );
  t.like(await replace('printenv', 'log.level'), { code: 0, stdout: 'debug\n' });
});

longOnLinux('with --replace, a command that cannot start fails clearly, and prints no value', async (t) => {
  const { write, replace } = await start(t);
  const check = async (command: string, code: number, message: RegExp): Promise<void> => {
    const outcome = await replace(command);
    t.like(outcome, { code, stdout: '' });
    t.regex(outcome.stderr, message);
  };
  await check('no-such-command', 127, /no-such-command/);
  await check('./package.json', 126, /package\.json/);
  await check('B=1', 1, /set variables before kv/);
  await write({ 'c/LARGE': 'x'.repeat(1_000_000) });
  await check('true', 1, /too large for environment variables/);
});
