/** A commander `Command` whose handlers get a `Context`. */

import { Command, type CommandOptions } from 'commander';
import { closest, distance } from 'fastest-levenshtein';
import type { Context } from './context.js';

/** Runs a command. Resolves with an exit code; any other value means success. */
export type Handler<Args extends readonly unknown[]> = (context: Context, ...args: Args) => Promise<unknown>;

/** Calls a handler with the context for the command's options. */
export type Run = (command: Command, handler: Handler<[]>, timeoutMs?: number) => Promise<void>;

export class KVCommand extends Command {
  readonly #run: Run;

  constructor(name: string | undefined, run: Run) {
    super(name);
    this.#run = run;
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
      if (word === undefined) return this.#run(this, handler);
      const names = this.commands.map((known) => known.name());
      const near = closest(word, names);
      const hint = distance(word, near) <= 2 ? `\n(Did you mean ${near}?)` : '';
      return this.error(`error: unknown command '${word}'${hint}`);
    });
  }

  /** Appends examples to the help. `lines` must start with a line feed. */
  examples(lines: string): this {
    return this.addHelpText('after', `\nExamples:${lines}`);
  }
}
