/**
 * Follows pages of the manual as a person would: types their commands into terminals, saves their
 * files, runs their programs, and compares what is printed with what the page shows.
 *
 * | block                 | what the reader does                                                 |
 * | --------------------- | -------------------------------------------------------------------- |
 * | `sh`                  | types each command; the comment lines after it are its output        |
 * | `ts`                  | compiles and runs it; the comment after `console.log` is its output  |
 * | any, with `file=PATH` | saves it, or adds its keys to a YAML file that exists                |
 * | `text press=KEY`      | presses Enter or Ctrl-C, sees these lines, and the command ends      |
 * | `text eventually`     | waits until the running command has printed these lines              |
 * | `yaml`, `mermaid`     | nothing; `pages.test.ts` checks configurations                       |
 *
 * | attribute     | meaning                                                                      |
 * | ------------- | ---------------------------------------------------------------------------- |
 * | `on=A,B`      | in these terminals, in turn; `node1` to `node3` are on the servers           |
 * | `own=ADDRESS` | each server puts its own address in the place of this one                    |
 * | `running`     | the last command keeps running, and prints these lines among others          |
 * | `eventually`  | a command is repeated until it prints what is shown                          |
 * | `varies`      | all numbers in the output may differ                                         |
 * | `fails`       | the last command fails; so does any whose output ends with `Killed`          |
 * | `skip`        | it can't run in a test; `pages.test.ts` checks what can be checked           |
 */

import { existsSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { parse, stringify } from 'yaml';
import { ROOT } from '../../scripts/launcher/cluster.js';
import type { Scope } from '../support/shared-fixture.js';
import { messageOf } from '../support/wait-for.js';
import { Addresses } from './addresses.js';
import { blocksOf, KILLED, readPage, stepsOf, type Block, type Step } from './blocks.js';
import { COMPUTER, Machines, SERVERS } from './machines.js';
import { matchesAll, matchesSome } from './output.js';
import { COMMAND_MS_MAX, KEYS, Terminal } from './terminal.js';

const ATTRIBUTES = ['file', 'press', 'on', 'own', 'running', 'eventually', 'varies', 'fails', 'skip'];
const ILLUSTRATIONS = ['yaml', 'mermaid'];
const COMPILER = path.join(ROOT, 'node_modules/typescript-7/bin/tsc');
/** Without this pause, a repeated command would take the CPU time that starting nodes need. */
const REPEAT_MS = 1000;
/** Where `kv` connects unless it is told otherwise. */
const DEFAULT_ENDPOINTS = 'localhost:8080,localhost:8090,localhost:8100';

/** A part of a page, between two of its headings. */
export interface Part {
  readonly from?: string;
  readonly until?: string;
  /** Rewrites the page's example, as a person does to repeat its steps for another node. */
  readonly adapt?: (markdown: string) => string;
}

const machineOf = (terminal: string): string => (SERVERS.includes(terminal) ? terminal : COMPUTER);

export class Reader {
  readonly machines = new Machines();
  readonly addresses = new Addresses();
  /** What the reader writes in the place of words such as `PID`. */
  readonly placeholders = new Map<string, () => string>();
  readonly #terminals = new Map<string, Terminal>();

  constructor(t: Scope) {
    const kill = (): void => void this.machines.killServices();
    process.once('exit', kill);
    t.teardown(async () => {
      await Promise.allSettled([...this.#terminals.values()].map((terminal) => terminal.close()));
      await this.machines.remove();
      process.off('exit', kill);
    });
  }

  /** Makes the home on the computer look like a built clone, whose nodes have free addresses. */
  async enterClone(): Promise<void> {
    const home = this.machines.resolve(COMPUTER, 'home');
    for (const name of ['node_modules', 'dist', 'client', 'examples', 'package.json'])
      symlinkSync(path.join(ROOT, name), path.join(home, name));
    mkdirSync(path.join(home, 'configs'));
    for (const file of [1, 2, 3].map((number) => `configs/config${number}.yaml`))
      writeFileSync(path.join(home, file), await this.addresses.localize(readPage(file)));
  }

  /** Resolves with the differences between page and output. Rejects if a command fails. */
  async follow(page: string, part: Part = {}): Promise<readonly string[]> {
    const markdown = part.adapt?.(readPage(page)) ?? readPage(page);
    const blocks = selectBlocks(markdown, part).filter(({ attributes }) => !attributes.has('skip'));
    if (blocks.length === 0) throw new Error(`${page} has nothing to follow`);
    await this.#compile(blocks.filter(({ language }) => language === 'ts'));
    const differences: string[] = [];
    for (const block of blocks)
      for (const name of (block.attributes.get('on') ?? 'main').split(',')) {
        const where = `${page}:${block.line}, on ${name}`;
        const found = await this.#followBlock(block, name).catch((error: unknown) => {
          const lines = [...differences, `${where}: ${messageOf(error)}`, this.machines.readJournals()];
          throw new Error(lines.join('\n'));
        });
        differences.push(...found.map((difference) => `${where}: ${difference}`));
      }
    return differences;
  }

  /** Runs a command that no page shows, and resolves with its output. */
  async run(command: string, name = 'main'): Promise<string> {
    const terminal = await this.#type(name, command);
    await terminal.waitUntilIdle();
    if (terminal.hasFailed) throw new Error(`${command} has failed:\n${terminal.output}`);
    return this.screen(name).trim();
  }

  /** Presses Ctrl-C where a page says so only in its text, and waits for the command to end. */
  async interrupt(name: string): Promise<void> {
    await this.#press(name, { attributes: new Map([['press', 'Ctrl-C']]), text: '' });
  }

  /** The output of the last command in a terminal. */
  screen(name: string): string {
    return this.addresses.restore(this.machines.restore(this.#terminals.get(name)?.output ?? ''));
  }

  async #followBlock(block: Block, name: string): Promise<readonly string[]> {
    const { language, attributes } = block;
    const unknown = [...attributes.keys()].find((attribute) => !ATTRIBUTES.includes(attribute));
    if (unknown !== undefined) throw new Error(`there is no attribute "${unknown}"`);
    const own = attributes.get('own');
    const text =
      own === undefined ? block.text : block.text.replaceAll(own, own.slice(0, -1) + name.slice(-1));
    const file = attributes.get('file');
    if (file !== undefined) await this.#save(name, file, text);
    else if (attributes.has('press')) return this.#press(name, block);
    else if (language === 'text' && attributes.has('eventually')) await this.#waitForLines(name, block);
    else if (language === 'sh') return this.#followSteps(name, stepsOf(text), block);
    else if (language === 'ts') {
      const shown = [...text.matchAll(/console\.log\(.*\); \/\/ (.*)$/gm)].map(([, line = '']) => line);
      return this.#followSteps(name, [{ command: `node ~/line-${block.line}.mjs`, shown }], block);
    } else if (!ILLUSTRATIONS.includes(language)) throw new Error(`nothing checks a block of "${language}"`);
    return [];
  }

  async #followSteps(name: string, steps: readonly Step[], { attributes }: Block): Promise<string[]> {
    const differences: string[] = [];
    for (const step of steps) {
      const { command, shown } = step;
      const lastHas = (attribute: string): boolean => step === steps.at(-1) && attributes.has(attribute);
      const matches = lastHas('running') ? matchesSome : matchesAll;
      const isShown = (): boolean =>
        shown.length === 0 || matches(shown, this.screen(name), attributes.has('varies'));
      const endMs = performance.now() + (attributes.has('eventually') ? COMMAND_MS_MAX : 0);
      const shouldFail = lastHas('fails') || shown.at(-1) === KILLED;
      let hasGoneWrong: boolean;
      for (;;) {
        const terminal = await this.#type(name, command);
        await terminal.waitUntil(command, () => lastHas('running') && isShown());
        hasGoneWrong = lastHas('running') ? terminal.isIdle : terminal.hasFailed !== shouldFail;
        if ((!hasGoneWrong && isShown()) || performance.now() > endMs) break;
        await delay(REPEAT_MS);
      }
      if (hasGoneWrong) throw new Error(`${command}\nhas ended otherwise than shown:\n${this.screen(name)}`);
      if (!isShown()) differences.push(`${command}\nhas printed\n${this.screen(name)}`);
    }
    return differences;
  }

  async #press(
    name: string,
    { attributes, text }: Pick<Block, 'attributes' | 'text'>,
  ): Promise<readonly string[]> {
    const terminal = this.#terminals.get(name);
    const key = KEYS[attributes.get('press') ?? ''];
    if (terminal === undefined || terminal.isIdle || key === undefined) throw new Error("can't press that");
    terminal.press(key);
    await terminal.waitUntilIdle();
    if (terminal.hasFailed) throw new Error(`the command has failed:\n${this.screen(name)}`);
    const isShown = matchesSome(text.split('\n'), this.screen(name), attributes.has('varies'));
    return isShown ? [] : [`the command has printed\n${this.screen(name)}`];
  }

  async #waitForLines(name: string, { attributes, text }: Block): Promise<void> {
    const isShown = (): boolean => matchesSome(text.split('\n'), this.screen(name), attributes.has('varies'));
    await this.#terminals.get(name)?.waitUntil(text, isShown);
    if (!isShown()) throw new Error(`the command has ended without these lines:\n${this.screen(name)}`);
  }

  async #save(name: string, file: string, text: string): Promise<void> {
    const folder = path.isAbsolute(file) ? '' : await this.run('pwd', name);
    const target = this.machines.resolve(machineOf(name), path.join(folder, file));
    let content = await this.#localize(text);
    if (file.endsWith('.yaml') && existsSync(target))
      content = stringify(merge(parse(readFileSync(target, 'utf8')), parse(content)));
    writeFileSync(target, `${content}\n`);
  }

  /** One run of the compiler for all programs of a page, with the project's strict options. */
  async #compile(programs: readonly Block[]): Promise<void> {
    if (programs.length === 0) return;
    const home = this.machines.resolve(COMPUTER, 'home');
    const files = programs.map(({ line }) => `line-${line}.mts`);
    for (const [at, { text }] of programs.entries())
      writeFileSync(path.join(home, files[at]!), await this.addresses.localize(text));
    const compilerOptions = { composite: false, incremental: false, declaration: false, sourceMap: false };
    const project = { extends: path.join(ROOT, 'tsconfig.base.json'), compilerOptions, files };
    writeFileSync(path.join(home, 'tsconfig.json'), JSON.stringify(project));
    symlinkSync(COMPILER, path.join(home, 'tsc'));
    await this.run('node tsc --project . && rm tsc', 'compiler');
  }

  async #type(name: string, command: string): Promise<Terminal> {
    let terminal = this.#terminals.get(name);
    if (terminal === undefined) {
      const env = this.machines.environment(machineOf(name));
      env['KV_ENDPOINTS'] = await this.addresses.localize(DEFAULT_ENDPOINTS);
      terminal = new Terminal(path.join(this.machines.folder, `${name}.sh`), env['HOME']!, env);
      this.#terminals.set(name, terminal);
    }
    const filled = command.replace(/\b[A-Z]+\b/g, (word) => this.placeholders.get(word)?.() ?? word);
    await terminal.type(await this.#localize(filled));
    return terminal;
  }

  async #localize(text: string): Promise<string> {
    return this.machines.localize(await this.addresses.localize(text));
  }
}

function selectBlocks(markdown: string, { from, until }: Part): readonly Block[] {
  const findLine = (heading: string): number => {
    const line = markdown.split('\n').findIndex((text) => text.startsWith('##') && text.endsWith(heading));
    if (line < 0) throw new Error(`there is no heading "${heading}"`);
    return line;
  };
  const first = from === undefined ? 0 : findLine(from);
  const last = until === undefined ? Infinity : findLine(until);
  return blocksOf(markdown).filter(({ line }) => line > first && line < last);
}

function merge(old: unknown, added: unknown): unknown {
  const isMapping = (value: unknown): value is Record<string, unknown> =>
    typeof value === 'object' && value !== null && !Array.isArray(value);
  if (!isMapping(old) || !isMapping(added)) return added;
  const entries = Object.entries(added).map(([key, value]) => [key, merge(old[key], value)] as const);
  return { ...old, ...Object.fromEntries(entries) };
}
