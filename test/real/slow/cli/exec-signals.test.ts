/** Which processes a stop reaches behind `kv exec`, and what Ctrl-C does to a script. */

import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { Subprocess } from '../../../../scripts/launcher/subprocess.js';
import { TOKEN, startScene } from '../../../apps/cli/config/scene.js';
import { hung, scripted } from '../../../client/scripted-server.js';
import { WAIT_MS, waitFor } from '../../../support/wait-for.js';
import { TERMINAL, needs, permission } from '../../../support/needs.js';
import { temporaryFolder, type Command } from '../../programs.js';

const KV_EXEC = [process.execPath, path.join(ROOT, 'bin/kv.js'), 'exec', 'c/', '--timeout', `${WAIT_MS}ms`];
const AS_PID_1 = ['unshare', '--user', '--map-root-user', '--pid', '--kill-child'];
const PID_NAMESPACE = permission('create a PID namespace', `${AS_PID_1.join(' ')} true`);
const CTRL_C = '\u0003';

const FILES = {
  'package.json': JSON.stringify({ scripts: { start: 'node service.js && true' } }),
  'service.js': `
    const timer = setTimeout(() => {}, ${WAIT_MS});
    for (const signal of ['SIGTERM', 'SIGINT'])
      process.on(signal, () => {
        console.log('stopped by', signal);
        clearTimeout(timer);
      });
    console.log('ready');`,
  'no-handler.js': `setTimeout(() => {}, ${WAIT_MS}); console.log('ready with parent ' + process.ppid);`,
};

async function start(t: ExecutionContext, command: Command): Promise<Subprocess> {
  const { node, write } = await startScene(t);
  await write({ 'c/A': '1' });
  const cwd = temporaryFolder(t);
  for (const [name, text] of Object.entries(FILES)) writeFileSync(path.join(cwd, name), text);
  const variables = { KV_ENDPOINTS: node.url, KV_TOKEN: TOKEN, npm_config_update_notifier: 'false' };
  const started = new Subprocess(command, { cwd, env: { ...process.env, ...variables, SHELL: '/bin/bash' } });
  t.teardown(() => started.kill());
  return started;
}

async function startService(t: ExecutionContext, command: Command): Promise<Subprocess> {
  const service = await start(t, command);
  await service.waitUntil('it is ready', () => /^ready/m.test(service.lastLines()), WAIT_MS);
  return service;
}

/** A script of bash on a terminal, with a further line after `kv exec`. */
function inScript(rest: string): Command {
  const kvExec = KV_EXEC.map((word) => `'${word}'`).join(' ');
  return ['script', '-qec', `${kvExec} ${rest}; echo "the script goes on"`, '/dev/null'];
}

for (const wrapper of [
  ['npm', 'start'],
  ['sh', '-c', 'node service.js; true'],
])
  test.serial(`a stop of kv exec reaches the service behind ${wrapper.join(' ')}`, async (t) => {
    const service = await startService(t, [...KV_EXEC, '--', ...wrapper]);
    service.signal('SIGTERM');
    await service.ended;
    t.regex(service.lastLines(), /^stopped by SIGTERM$/m);
  });

needs(PID_NAMESPACE).serial('as PID 1, kv exec stops a command that handles no signal', async (t) => {
  const unshare = await startService(t, [...AS_PID_1, ...KV_EXEC, '--', 'node', 'no-handler.js']);
  t.is(unshare.lastLines(), 'ready with parent 1');
  const children = readFileSync(`/proc/${unshare.pid}/task/${unshare.pid}/children`, 'utf8');
  process.kill(Number.parseInt(children, 10), 'SIGTERM');
  t.deepEqual(await unshare.ended, { code: 143, signal: null });
});

needs(TERMINAL).serial('without a terminal, SIGINT gives kv exec the exit code 130', async (t) => {
  const service = await startService(t, ['setsid', ...KV_EXEC, '--', 'node', 'no-handler.js']);
  service.signal('SIGINT');
  t.deepEqual(await service.ended, { code: 130, signal: null });
});

for (const [rest, goesOn] of [
  ['-- node no-handler.js', false],
  ['-- node no-handler.js < /dev/null', false],
  ['--replace -- node no-handler.js', false],
  ['-- node service.js', true],
] as const)
  needs(TERMINAL).serial(
    `Ctrl-C ${goesOn ? 'spares' : 'ends'} the script around kv exec ${rest}`,
    async (t) => {
      const terminal = await startService(t, inScript(rest));
      terminal.child.stdin!.write(CTRL_C);
      await terminal.ended;
      t.is(terminal.lastLines().includes('the script goes on'), goesOn);
    },
  );

needs(TERMINAL).serial('Ctrl-C ends the script while kv exec waits for the cluster', async (t) => {
  const node = await scripted(t, hung);
  const terminal = await start(t, inScript(`--endpoints ${node.address} -- echo started`));
  await waitFor('kv has asked the node', () => node.seen.length > 0);
  terminal.child.stdin!.write(CTRL_C);
  await terminal.ended;
  t.notRegex(terminal.lastLines(), /started|the script goes on/);
});
