/** A commander `Command` whose handlers get a `Context`. */

import { Command, type CommandOptions, type ErrorOptions, type ParseOptionsResult } from 'commander';
import { closest, distance } from 'fastest-levenshtein';
import { escapeRevokedToken } from './auth/revoke-token.js';
import type { Context } from './context.js';
import { withRemedy } from './options.js';

/** Runs a command. Resolves with an exit code; any other value means success. */
export type Handler<Args extends readonly unknown[]> = (context: Context, ...args: Args) => Promise<unknown>;

/** Calls a handler with the context for the command's options. */
export type Run = (command: Command, handler: Handler<[]>, timeoutMs?: number) => Promise<void>;

export class KVCommand extends Command {
  readonly #run: Run;
  #words: readonly string[] = [];

  constructor(name: string | undefined, run: Run) {
    super(name);
    this.#run = run;
    // Commander reads the value `-Very` as `-V -ery`. It would print the version, and exit with 0.
    this.on('option:version', () => {
      const word = this.#words.find((one) => one.startsWith('-V') && one !== '-V');
      if (word !== undefined) this.error(`error: unknown option '${word}'`);
    });
  }

  override parseOptions(words: string[]): ParseOptionsResult {
    this.#words = [...words];
    return super.parseOptions(escapeRevokedToken(words));
  }

  override error(message: string, options?: ErrorOptions): never {
    return super.error(withRemedy(message, this), options);
  }

  /** A group takes any word, to suggest a subcommand. Its subcommands must not inherit that. */
  override copyInheritedSettings(parent: Command): this {
    return super.copyInheritedSettings(parent).allowExcessArguments(false);
  }

  override createCommand(name?: string): KVCommand {
    return new KVCommand(name, this.#run);
  }

  /**
   * Adds a command.
   *
   * @param usage its name and arguments
   * @param handler gets the context, the arguments, and then the options
   */
  add<Args extends readonly unknown[]>(
    usage: string,
    description: string,
    handler: Handler<Args>,
    timeoutMs?: number,
  ): KVCommand {
    const command = this.command(usage).description(description);
    return command.action((...args: unknown[]) =>
      this.#run(command, (context) => handler(context, ...(args as never)), timeoutMs),
    );
  }

  /** Adds a command that has subcommands. */
  addGroup(name: string, description: string, handler: Handler<[]>, options?: CommandOptions): KVCommand {
    return this.command(name, options).description(description).defaultHandler(handler);
  }

  /** Sets the handler that runs without a subcommand. A misspelt subcommand is an error. */
  defaultHandler(handler: Handler<[]>): this {
    return this.allowExcessArguments().action(() => {
      const [word] = this.args;
      return word === undefined ? this.#run(this, handler) : this.refuseCommand(word);
    });
  }

  /** Ends with the error for a word that names none of its subcommands. */
  refuseCommand(word: string): never {
    const names = this.commands.map((known) => known.name());
    // People who know Redis type `SET`.
    const lower = word.toLowerCase();
    const near = closest(lower, names);
    const hint = distance(lower, near) <= 2 ? `\n(Did you mean ${near}?)` : '';
    return this.error(`error: unknown command '${word}'${hint}`);
  }

  /** Adds the option of a command that calls `confirmOnTerminal`. */
  asksFirst(): this {
    return this.option('-y, --yes', 'skip the confirmation in a terminal');
  }

  /** Appends examples to the help. `lines` must start with a line feed. */
  examples(lines: string): this {
    return this.addHelpText('after', `\nExamples:${lines}`);
  }
}
