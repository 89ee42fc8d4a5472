/** `kv completion bash|zsh|fish`: the completion script for a shell, generated from the program. */

import { Help, type Command, type Option } from 'commander';

export const SHELLS = ['bash', 'zsh', 'fish'] as const;

export type Shell = (typeof SHELLS)[number];

/** Every command by the words that name it (`members add`), also by its aliases; '' is `kv`. */
function commandsByPath(command: Command, path = ''): [string, Command][] {
  const descendants = command.commands.flatMap((sub) =>
    [sub.name(), ...sub.aliases()].flatMap((name) => commandsByPath(sub, `${path} ${name}`.trim())),
  );
  return [[path, command], ...descendants];
}

/** Unlike `commands`, this includes `help`, and leaves out what the help does not list. */
function visibleCommands(command: Command): Command[] {
  return new Help().visibleCommands(command);
}

/** The subcommands and options that may follow each command. */
export function wordsByCommand(program: Command): Map<string, string[]> {
  const optionsOf = ({ options }: Command) => options.flatMap(({ long }) => long ?? []);
  return new Map(
    commandsByPath(program).map(([path, command]) => {
      const subs = visibleCommands(command).map((sub) => sub.name());
      return [path, [...new Set([...subs, ...optionsOf(command), ...optionsOf(program), '--help'])]];
    }),
  );
}

/** The script, to be loaded with `source <(kv completion bash)`. */
export function completionScript(program: Command, shell: Shell): string {
  if (shell === 'fish') return fishScript(program);
  const body = `${bodyOf(program)}\ncomplete -o default -F _kv kv\n`;
  return shell === 'bash' ? body : `autoload -Uz +X bashcompinit && bashcompinit\n${body}`;
}

/** Where there are no words to offer, the shell completes file names. */
function bodyOf(program: Command): string {
  const words = wordsByCommand(program);
  const known = [...words.keys()].filter((name) => name !== '').map((name) => `"${name}"`);
  const following = [...words].map(([name, list]) => `    "${name}") words="${list.join(' ')}" ;;`);
  const choices = commandsByPath(program).flatMap(([path, command]) =>
    command.options.flatMap(({ short, long, argChoices }) => {
      if (argChoices === undefined) return [];
      // The options of `kv` itself may follow any command.
      const start = command === program ? '*' : `"${path}"`;
      const patterns = [short, long].filter(Boolean).map((name) => `${start}:${name}`);
      return `    ${patterns.join('|')}) words="${argChoices.join(' ')}" ;;`;
    }),
  );
  return `_kv() {
  local current="\${COMP_WORDS[COMP_CWORD]}" previous="\${COMP_WORDS[COMP_CWORD-1]}" words="" command="" next i
  for ((i = 1; i < COMP_CWORD; i++)); do
    next="\${command:+$command }\${COMP_WORDS[i]}"
    case "$next" in
      ${known.join('|')}) command="$next" ;;
    esac
  done
  case "$command:$previous" in
${choices.join('\n')}
    completion:completion) words="${SHELLS.join(' ')}" ;;
    *) case "$command" in
${following.join('\n')}
    esac ;;
  esac
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}`;
}

/** Fish shows a description beside each word, and offers file names unless `-f` forbids that. */
function fishScript(program: Command): string {
  const commands = commandsByPath(program);
  const rules = commands.flatMap(([path, command]) => {
    const when = `-n ${quoteForFish(`__kv_is_command "${path}"`)}`;
    const subs = visibleCommands(command).map(
      (sub) => `${when} -f -a ${sub.name()} -d ${quoteForFish(sub.summary() || sub.description())}`,
    );
    const choices = command.registeredArguments.flatMap(({ argChoices }) =>
      argChoices === undefined ? [] : `${when} -f -a ${quoteForFish(argChoices.join(' '))}`,
    );
    // The options of `kv` itself may follow any command.
    const options = command.options.map((option) =>
      command === program ? fishOption(option) : `${when} ${fishOption(option)}`,
    );
    return [...subs, ...choices, ...options];
  });
  const known = commands.slice(1).map(([path]) => quoteForFish(path));
  return `function __kv_is_command
  set -l found
  for word in (commandline -opc)[2..-1]
    if contains -- (string join -- ' ' $found $word) ${known.join(' ')}
      set -a found $word
    end
  end
  test "$found" = "$argv[1]"
end
complete -c kv -e
complete -c kv -s h -l help -d 'print the help'
${rules.map((rule) => `complete -c kv ${rule}\n`).join('')}`;
}

function fishOption({ short, long, required, argChoices, description }: Option): string {
  const parts = [`-d ${quoteForFish(description)}`];
  if (short !== undefined) parts.push(`-s ${short.slice(1)}`);
  if (long !== undefined) parts.push(`-l ${long.slice(2)}`);
  if (required) parts.push('-r');
  if (argChoices !== undefined) parts.push(`-f -a ${quoteForFish(argChoices.join(' '))}`);
  return parts.join(' ');
}

function quoteForFish(text: string): string {
  return `'${text.replace(/['\\]/g, '\\$&')}'`;
}
