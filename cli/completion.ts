/** `kv completion bash|zsh`: the completion script for a shell, generated from the program. */

import type { Command } from 'commander';

export const SHELLS = ['bash', 'zsh'] as const;

export type Shell = (typeof SHELLS)[number];

/** The subcommands and options that may follow each command (`members add`); '' is `kv` itself. */
export function wordsByCommand(program: Command): Map<string, string[]> {
  const optionsOf = ({ options }: Command) => options.flatMap(({ long }) => long ?? []);
  const visit = (command: Command, path: string): [string, string[]][] => {
    // Unlike `commands`, this includes `help`.
    const subs = program
      .createHelp()
      .visibleCommands(command)
      .map((sub) => sub.name());
    const words = new Set([...subs, ...optionsOf(command), ...optionsOf(program), '--help']);
    const descendants = command.commands.flatMap((sub) =>
      [sub.name(), ...sub.aliases()].flatMap((name) => visit(sub, `${path} ${name}`.trim())),
    );
    return [[path, [...words]], ...descendants];
  };
  return new Map(visit(program, ''));
}

/** The script, to be loaded with `source <(kv completion bash)`. */
export function completionScript(program: Command, shell: Shell): string {
  const body = `${bodyOf(program)}\ncomplete -o default -F _kv kv\n`;
  return shell === 'bash' ? body : `autoload -Uz +X bashcompinit && bashcompinit\n${body}`;
}

/** Where there are no words to offer, the shell completes file names. */
function bodyOf(program: Command): string {
  const words = wordsByCommand(program);
  const known = [...words.keys()].filter((name) => name !== '').map((name) => `"${name}"`);
  const following = [...words].map(([name, list]) => `    "${name}") words="${list.join(' ')}" ;;`);
  const choices = [program, ...program.commands]
    .flatMap(({ options }) => options)
    .filter(({ argChoices }) => argChoices !== undefined)
    .map(({ short, long, argChoices = [] }) => {
      const names = [short, long].filter(Boolean).join('|');
      return `    ${names}) words="${argChoices.join(' ')}" ;;`;
    });
  return `_kv() {
  local current="\${COMP_WORDS[COMP_CWORD]}" previous="\${COMP_WORDS[COMP_CWORD-1]}" words="" command="" next i
  for ((i = 1; i < COMP_CWORD; i++)); do
    next="\${command:+$command }\${COMP_WORDS[i]}"
    case "$next" in
      ${known.join('|')}) command="$next" ;;
    esac
  done
  case "$previous" in
${[...new Set(choices)].join('\n')}
    completion) words="${SHELLS.join(' ')}" ;;
    *) case "$command" in
${following.join('\n')}
    esac ;;
  esac
  COMPREPLY=($(compgen -W "$words" -- "$current"))
}`;
}
