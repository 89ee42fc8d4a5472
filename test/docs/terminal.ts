/** An interactive bash in a real terminal, so that programs print what they print for a person. */

import { spawn, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { stripVTControlCharacters } from 'node:util';
import { isRunning } from '../../scripts/launcher/subprocess.js';
import { messageOf, waitFor } from '../support/wait-for.js';

export const COMMAND_MS_MAX = 90_000;

export const KEYS: Readonly<Record<string, string>> = { Enter: '\n', 'Ctrl-C': '\x03' };

/** The prompt tells that a command has ended, and whether any part of it has failed. */
const PROMPT = /<<failed (\d)>>/;
const SETUP = `
stty -echo cols 200
set +o histexpand +o history -o pipefail
trap 'failed=1' ERR
failed=0 PS1='<<failed $failed>>'`;

export class Terminal {
  readonly #child: ChildProcessWithoutNullStreams;
  readonly #commandFile: string;
  #received = '';

  /** Commands reach the shell through `commandFile`, so that its input stays free for keys. */
  constructor(commandFile: string, cwd: string, env: NodeJS.ProcessEnv) {
    this.#commandFile = commandFile;
    writeFileSync(commandFile, SETUP);
    const shell = `exec bash --noediting --rcfile '${commandFile}' -i`;
    this.#child = spawn('script', ['--quiet', '--flush', '--command', shell, '/dev/null'], { cwd, env });
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream.setEncoding('utf8').on('data', (text: string) => (this.#received += text));
  }

  /** What the last command has left on the screen. A progress bar overwrites its line. */
  get output(): string {
    const text = stripVTControlCharacters(this.#received.replaceAll('\x1b[1G', '\r'));
    return text
      .replace(PROMPT, '')
      .replace(/\r+\n/g, '\n')
      .replace(/[^\n]*\r/g, '');
  }

  get isIdle(): boolean {
    return PROMPT.test(this.#received);
  }

  get hasFailed(): boolean {
    return PROMPT.exec(this.#received)?.[1] === '1';
  }

  /** Starts a command, once the previous one has ended. */
  async type(command: string): Promise<void> {
    await this.waitUntilIdle();
    writeFileSync(this.#commandFile, `${command}\n`);
    this.#received = '';
    this.press(`failed=0; source '${this.#commandFile}'\n`);
  }

  press(keys: string): void {
    this.#child.stdin.write(keys);
  }

  /** Also resolves if the command ends before the condition holds. */
  async waitUntil(description: string, condition: () => boolean): Promise<void> {
    await waitFor(description, () => this.isIdle || condition(), COMMAND_MS_MAX).catch((error: unknown) => {
      throw new Error(`${messageOf(error)}; the terminal shows\n${this.output}`);
    });
  }

  waitUntilIdle(): Promise<void> {
    return this.waitUntil('the end of the command', () => false);
  }

  async close(): Promise<void> {
    if (!isRunning(this.#child)) return;
    const exited = once(this.#child, 'exit');
    try {
      if (!this.isIdle) this.press(KEYS['Ctrl-C']!);
      await this.waitUntilIdle();
    } finally {
      // Like closing the window: whatever still runs in it gets SIGHUP.
      this.#child.kill('SIGKILL');
      await exited;
    }
  }
}
