/** The reference of `kv` and of the other programs, from their help. */

import { execFileSync } from 'node:child_process';
import { isDeepStrictEqual } from 'node:util';
import type { Command, Option } from 'commander';
import { createProgram } from '../../apps/cli/program.js';
import {
  blocks,
  code,
  fence,
  findCommonRows,
  link,
  page,
  sentence,
  table,
  type Block,
  type NamedRow,
} from './markdown.js';

const OPTION_COLUMNS = ['Option', 'Description', 'Variable'];

export function cliPage(): string {
  const program = createProgram({ execute: () => Promise.resolve() });
  const commands = descendantsOf(program);
  const listed = commands.filter(isListed);
  const common = findCommonRows(listed.flatMap(listOptions));
  return page(
    'Commands of `kv`',
    'the help of the commands in apps/cli/',
    '`kv help COMMAND` prints the same text. [The command line](../operations/cli.md) explains files, output and the prompt.',
    table(
      ['Command', 'Description'],
      listed.map((command) => [
        link(code(pathOf(command))),
        sentence(command.summary() || command.description()),
      ]),
    ),
    '## Options of every command',
    table(OPTION_COLUMNS, listOptions(program)),
    '## Common options',
    'Each command lists which of these it accepts.',
    table(OPTION_COLUMNS, [...common.values()]),
    ...listed.map((command) => describeCommand(command, common)),
    '## Synonyms',
    'These commands duplicate `kv status` and `kv members`, so `kv --help` omits them. `kv help COMMAND` prints their options.',
    table(
      ['Command', 'Description'],
      commands
        .filter((command) => !isListed(command) && command.commands.length === 0)
        .map((command) => [code(`${pathOf(command)} ${command.usage()}`), sentence(command.description())]),
    ),
  );
}

export function programsPage(): string {
  const sections = ['kv-server', 'kv-gateway', 'kv-manager'].map((name) => {
    const help = execFileSync(process.execPath, [`bin/${name}.js`, '--help'], { encoding: 'utf8', env: {} });
    return blocks(`## ${code(name)}`, fence('text', help.trimEnd()));
  });
  return page(
    'Options of the servers',
    'the output of --help',
    'Each of these programs prints its section with `--help`. [`kv`](cli.md) has its own page.',
    ...sections,
  );
}

function descendantsOf(command: Command): Command[] {
  return command.commands.flatMap((sub) => [sub, ...descendantsOf(sub)]);
}

function isListed(command: Command): boolean {
  const { parent } = command;
  return (
    parent === null || (isListed(parent) && parent.createHelp().visibleCommands(parent).includes(command))
  );
}

function pathOf(command: Command): string {
  return command.parent === null ? command.name() : `${pathOf(command.parent)} ${command.name()}`;
}

function describeCommand(command: Command, common: ReadonlyMap<string, NamedRow>): string {
  const options = listOptions(command);
  const shared = options.filter((row) => isDeepStrictEqual(row, common.get(row[0])));
  const aliases = command.aliases().map(code).join(', ');
  const described = command.registeredArguments.flatMap((argument) => {
    const text = blocks(sentence(argument.description), describeChoices(argument.argChoices));
    return text === '' ? [] : [[code(argument.name()), text]];
  });
  return blocks(
    `## ${code(pathOf(command))}`,
    fence('text', `${pathOf(command)} ${command.usage()}`),
    sentence(command.description()),
    aliases === '' ? undefined : `Also called ${aliases}.`,
    table(['Argument', 'Description'], described),
    table(
      OPTION_COLUMNS,
      options.filter((row) => !shared.includes(row)),
    ),
    shared.length === 0
      ? undefined
      : `${link('Common options')}: ${shared.map(([flags]) => flags).join(', ')}.`,
    examplesOf(command),
  );
}

function listOptions(command: Command): NamedRow[] {
  return command.options
    .filter((option) => !option.hidden)
    .map((option) => [
      code(option.flags),
      blocks(sentence(option.description), describeChoices(option.argChoices), describeDefault(option)),
      option.envVar === undefined ? '' : code(option.envVar),
    ]);
}

function describeChoices(choices: readonly string[] | undefined): Block {
  return choices && `One of ${choices.map(code).join(', ')}.`;
}

function describeDefault(option: Option): Block {
  if (option.mandatory) return 'Required.';
  if (option.defaultValue === undefined || option.negate) return undefined;
  return `Default: ${code(option.defaultValueDescription ?? JSON.stringify(option.defaultValue))}.`;
}

/** Commander keeps added text only as a listener that prints it. */
function examplesOf(command: Command): Block {
  let help = '';
  command.configureOutput({ writeOut: (text) => (help += text) }).outputHelp();
  const examples = help.split('\nExamples:\n')[1];
  return examples && fence('text', examples.replace(/^ {2}/gm, '').trimEnd());
}
