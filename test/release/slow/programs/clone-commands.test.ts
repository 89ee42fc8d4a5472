/** The commands of a clone, beside or after `npm start`. */

import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { Subprocess } from '../../../../scripts/launcher/subprocess.js';
import { WAIT_MS } from '../../../support/wait-for.js';
import { temporaryFolder } from '../../../real/programs.js';

/** A project with the real scripts and without dependencies. */
function createClone(t: ExecutionContext) {
  const cwd = temporaryFolder(t);
  const write = (file: string, text: string): void => {
    mkdirSync(path.dirname(path.join(cwd, file)), { recursive: true });
    writeFileSync(path.join(cwd, file), text);
  };
  for (const file of ['bin', 'scripts', 'package.json'])
    cpSync(path.join(ROOT, file), path.join(cwd, file), { recursive: true });
  for (const file of ['package-lock.json', 'node_modules/.package-lock.json']) write(file, '{}');
  const start = (args: readonly string[], env: NodeJS.ProcessEnv = {}) => {
    let output = '';
    const child = new Subprocess([process.execPath, ...args], {
      cwd,
      env,
      onLine: (line) => (output += `${line}\n`),
    });
    const stop = async (): Promise<void> => {
      await child.stop(WAIT_MS);
    };
    t.teardown(stop);
    const printed = (text: string) =>
      child.waitUntil(`it printed "${text}"`, () => output.includes(text), WAIT_MS);
    return { child, printed, stop };
  };
  return { cwd, write, start };
}

for (const [command, args] of Object.entries({
  'npm test': ['scripts/test.mjs', 'short', 'test/a.test.ts'],
  'npm run build': ['scripts/build/main.mjs'],
  'npm install': ['scripts/prepare.mjs'],
}))
  test(`${command} waits for another build, and holds the lock during its own`, async (t) => {
    const { cwd, write, start } = createClone(t);
    // The first step of the build records who has the lock, and ends the build.
    write('client/build.mjs', "(await import('node:fs')).cpSync('.preparing', 'owner'); process.exit(1);");
    write('.preparing', String(process.pid));
    const { child, printed } = start(args);
    await printed('Waiting for another install');
    rmSync(path.join(cwd, '.preparing'));
    await child.ended;
    t.is(readFileSync(path.join(cwd, 'owner'), 'utf8'), String(child.pid));
  });

test('npm run dev runs a node1 beside the data of npm start, unless it is given that directory', async (t) => {
  const { cwd, write, start } = createClone(t);
  write('scripts/build/main.mjs', '');
  write('node_modules/typescript-7/bin/tsc', 'setInterval(() => {}, 60_000);');
  symlinkSync(path.join(ROOT, 'dist'), path.join(cwd, 'dist'));
  const [address = ''] = await freeAddresses(1);
  const env = { NODE_ID: 'node1', NODE_ADDR: address };
  /** Resolves with the value that an earlier run has left. */
  const replaceValue = async (program: string, value: string, more = {}): Promise<unknown> => {
    const { child, stop } = start([program], { ...env, ...more });
    const get = () => fetch(`http://${address}/get?key=a`);
    await child.waitUntil('it answered', async () => (await get()).status < 500, WAIT_MS);
    const before = (await (await get()).json()) as { value?: string };
    await fetch(`http://${address}/set`, {
      method: 'POST',
      headers: { 'Content-Type': 'application/json' },
      body: JSON.stringify({ key: 'a', value }),
    });
    await stop();
    return before.value;
  };
  const demo = { KV_CLUSTER_NAME: 'demo' };
  await replaceValue('bin/kv-server.js', 'of demo', demo);
  t.is(await replaceValue('scripts/dev.mjs', 'of dev'), undefined);
  t.is(await replaceValue('scripts/dev.mjs', '', demo), 'of demo');
  await start(['scripts/dev.mjs'], { ...env, WAL_DIR: 'data/node1' }).printed('belongs to cluster demo');
});
