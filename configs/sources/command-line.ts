/** What the command lines of `kv-server`, `kv-gateway` and `kv-manager` have in common. */

import { existsSync, lstatSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import type { Command } from 'commander';
import { withLongOptions } from './long-options.js';
import { refuseRepeatedOptions } from './repeated-options.js';

/** Parses the arguments of the process, and prints its warnings to standard error. */
export function parseCommandLine(command: Command): Command {
  const warn = (text: string): void => void process.stderr.write(`${command.name()}: warning: ${text}\n`);
  refuseRepeatedOptions(command);
  const { config } = command.parse(withLongOptions(command)).opts<{ config?: string }>();
  if (config !== undefined) command.setOptionValue('config', locateConfigFile(config, warn));
  return command;
}

/**
 * In a clone, `config1.yaml` means `configs/config1.yaml`. A path with a folder, or a broken link,
 * is never replaced: its volume may be missing, and the sample file requires no credentials.
 */
export function locateConfigFile(file: string, warn: (text: string) => void): string {
  const sample = `configs/${basename(file)}`;
  if (dirname(file) !== '.' || !existsSync(sample)) return file;
  if (lstatSync(basename(file), { throwIfNoEntry: false }) !== undefined) return file;
  warn(`there is no ${file} in this directory; using ${sample}`);
  return sample;
}
