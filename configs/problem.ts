/** Problems in the configuration. */

import { hideSecrets } from '../api/secrets.js';

/** The keys and list indexes that lead to a setting. */
export type Path = readonly (string | number)[];

export interface Problem {
  /** The setting; empty for the whole file. */
  readonly path: Path;
  /** What is wrong, and how to fix it. */
  readonly message: string;
  /** Its position in the text, if that differs from the position of the setting. */
  readonly offset?: number | undefined;
  /** Where the value comes from, if that is not the file: `environment KV_HTTP_ADDR`. */
  readonly from?: string | undefined;
}

/** Formats a path like `cluster.peers[1].raft`. */
export function formatPath(path: Path): string {
  return path.reduce<string>(
    (text, step) => (typeof step === 'number' ? `${text}[${step}]` : text === '' ? step : `${text}.${step}`),
    '',
  );
}

/** The path of a known setting, as {@link formatPath} writes it. */
export function pathOf(setting: string): Path {
  const steps = setting.match(/[^.[\]]+/g) ?? [];
  return steps.map((step) => (/^\d+$/.test(step) ? Number(step) : step));
}

/** Whether the path is `ancestor`, or below it. */
export function isWithin(path: Path, ancestor: Path): boolean {
  return ancestor.every((step, depth) => path[depth] === step);
}

/** Further problems are only counted: a file with more of them is usually the wrong file. */
export const PROBLEMS_SHOWN_MAX = 100;

/** The configuration is invalid. */
export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  /** One line each: file, line, column, key, what is wrong, and how to fix it. */
  readonly problems: readonly string[];

  constructor(problems: readonly string[]) {
    const shown = problems.slice(0, PROBLEMS_SHOWN_MAX);
    if (problems.length > shown.length) shown.push(`… and ${problems.length - shown.length} more problems`);
    super(shown.join('\n'));
    this.problems = shown;
  }
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Our programs take the SDK's `auth.token` from a variable, so their messages name that. */
export function withTokenVariable(error: unknown): ConfigError {
  return new ConfigError([messageOf(error).replace('auth.token', 'KV_TOKEN')]);
}

/** The lines to print when a program can't start. */
export function errorLines(error: unknown): readonly string[] {
  return error instanceof ConfigError ? error.problems : [messageOf(error)];
}

/** The result of parsing a setting: its value, or one line on what is wrong and how to fix it. */
export type ParseResult<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly problem: string };

export function good<T>(value: T): ParseResult<T> {
  return { ok: true, value };
}

export function bad(problem: string): { readonly ok: false; readonly problem: string } {
  return { ok: false, problem };
}

const SHOWN_LENGTH_MAX = 60;

/** Shows a value in a message: on one line, shortened, and without its secrets. */
export function show(value: unknown): string {
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'object' && value !== null) return 'a mapping';
  if (typeof value === 'number') return String(value);
  const text = JSON.stringify(typeof value === 'string' ? hideSecrets(value) : value) as string | undefined;
  if (text === undefined) return String(value);
  return text.length <= SHOWN_LENGTH_MAX ? text : `${text.slice(0, SHOWN_LENGTH_MAX)}…`;
}

/** Yarn replaces `FileHandle` with a class that has no `sync`. */
export const PNP_REMEDY =
  "a node can't sync its files under Yarn's Plug'n'Play: run yarn config set nodeLinker node-modules, and install again";
