/**
 * The reader's computer and the three servers of the guides. Each is a directory, with its own
 * `/etc`, `/var` and home; they share `/mnt`. Their PATH has only the programs that are named here.
 */

import { execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { waitFor } from '../support/wait-for.js';
import { COMMAND_MS_MAX } from './terminal.js';

export const COMPUTER = 'computer';
export const SERVERS = ['node1', 'node2', 'node3'];

const PROGRAMS =
  'awk basename bash cat chmod cmp cp curl cut df dirname env grep ln mkdir mv openssl printenv rm script sed sleep stty tail';
const STAND_INS = ['chown', 'id', 'journalctl', 'npm', 'npx', 'runuser', 'scp', 'sh', 'systemctl', 'useradd'];

export class Machines {
  readonly folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-manual-'));
  readonly #bin = path.join(this.folder, 'bin');

  constructor() {
    for (const name of ['bin', 'mnt']) mkdirSync(path.join(this.folder, name));
    for (const machine of [COMPUTER, ...SERVERS])
      for (const name of ['bin', 'lib', 'home', 'etc/systemd/system'])
        mkdirSync(this.resolve(machine, name), { recursive: true });
    symlinkSync(process.execPath, path.join(this.#bin, 'node'));
    for (const name of STAND_INS)
      symlinkSync(path.join(ROOT, 'test/docs/stand-ins.sh'), path.join(this.#bin, name));
    this.provide(...PROGRAMS.split(' '));
    this.useRelease(ROOT);
  }

  /** Puts programs of this machine on the PATH. */
  provide(...names: readonly string[]): void {
    for (const file of execFileSync('which', names, { encoding: 'utf8' }).trim().split('\n'))
      symlinkSync(file, path.join(this.#bin, path.basename(file)));
  }

  /** Chooses the built clone that `npm` and `npx` work in. */
  useRelease(clone: string): void {
    const link = path.join(this.folder, 'release');
    rmSync(link, { force: true });
    symlinkSync(clone, link);
  }

  resolve(machine: string, file: string): string {
    return path.join(this.folder, machine, file);
  }

  environment(machine: string): NodeJS.ProcessEnv {
    return {
      PATH: [this.resolve(machine, 'bin'), this.#bin].join(path.delimiter),
      HOME: this.resolve(machine, 'home'),
      MACHINE: this.resolve(machine, ''),
      MACHINES: this.folder,
      RELEASE: path.join(this.folder, 'release'),
    };
  }

  /** Both the shell and a configuration file expand the variables, wherever they are read. */
  localize(text: string): string {
    return text
      .replace(/(?<![\w.)}-])\/(etc|var)\//g, '${MACHINE}/$1/')
      .replace(/(?<![\w.)}-])\/mnt\//g, '${MACHINES}/mnt/');
  }

  /** The text with the paths of the manual. */
  restore(text: string): string {
    const roots = [COMPUTER, ...SERVERS].map((machine) => this.resolve(machine, ''));
    return [...roots, this.folder].reduce((rest, root) => rest.replaceAll(root, ''), text);
  }

  /** The ends of the logs of the services. */
  readJournals(): string {
    const files = SERVERS.map((server) => this.resolve(server, 'journal')).filter(existsSync);
    return files.map((file) => `\n${file}:\n${readFileSync(file, 'utf8').slice(-1500)}`).join('');
  }

  /** Returns the files that are deleted when the services have ended. */
  killServices(): readonly string[] {
    const files = SERVERS.map((server) => this.resolve(server, 'pid')).filter(existsSync);
    for (const file of files) execFileSync('bash', ['-c', 'kill -KILL "$(<"$0")" || true', file]);
    return files;
  }

  async remove(): Promise<void> {
    const files = this.killServices();
    await waitFor('the end of the services', () => !files.some(existsSync), COMMAND_MS_MAX);
    rmSync(this.folder, { recursive: true, force: true, maxRetries: 10 });
  }
}
