/** Runs `kv … --follow` as an operator does. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { isRunning } from '../../scripts/launcher/subprocess.js';
import type { Scope } from '../support/shared-fixture.js';
import { waitFor } from '../support/wait-for.js';
import { STEP_MS_MAX } from '../real/daemon.js';
import type { Command } from '../real/programs.js';

/** Resolves when the command asks to stop the writers. */
export async function startFollowing(t: Scope, [file = '', ...args]: Command) {
  const child = spawn(file, [...args, '--follow']);
  t.teardown(() => child.kill('SIGKILL'));
  const closed = once(child, 'close');
  let output = '';
  for (const stream of [child.stdout, child.stderr])
    stream.setEncoding('utf8').on('data', (text: string) => (output += text));
  const waitForOutput = async (text: string): Promise<void> => {
    await waitFor(`kv prints "${text}"`, () => output.includes(text) || !isRunning(child), STEP_MS_MAX);
    if (!isRunning(child)) await closed;
    if (!output.includes(text) || (child.exitCode ?? 0) !== 0) throw new Error(`kv has failed:\n${output}`);
  };
  await waitForOutput('press Enter');
  return {
    waitForOutput,
    pressEnter: (): void => void child.stdin.write('\n'),
    async waitUntilSafe(): Promise<void> {
      await waitForOutput('it is safe to switch');
      await closed;
    },
  };
}
