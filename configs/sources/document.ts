/**
 * Parses the text of a configuration file, with the position of every key. JSON is parsed as YAML.
 */

import {
  Composer,
  isMap,
  isNode,
  isScalar,
  isSeq,
  LineCounter,
  Parser,
  type CST,
  type Scalar,
  type YAMLError,
} from 'yaml';
import { explainSeparator } from '../../api/units.js';
import { findReferences, interpolate } from './interpolate.js';
import { messageOf, type Path, type Problem } from '../problem.js';
import { findSyntaxCause, quoteProblem, normalize } from './normalize.js';
import { withoutKeysAt } from '../tree.js';

interface Referrer {
  readonly path: Path;
  readonly name: string;
}

export interface ConfigDocument {
  /** The valid settings, with references replaced; undefined if the text can't be parsed. */
  readonly tree: unknown;
  /** Errors in the text: syntax, duplicate keys, references, typographic quotes. */
  readonly problems: readonly Problem[];
  /** The variables that its values refer to. */
  readonly references: ReadonlySet<string>;
  /** The same, each with the setting that refers to it. */
  readonly referrers: readonly Referrer[];
  /** The position of a setting, or of its nearest ancestor in the text. */
  readonly offsetAt: (path: Path) => number;
  /** `line:column`, both from 1. */
  readonly positionAt: (offset: number) => string;
}

interface Walk {
  readonly env: NodeJS.ProcessEnv;
  /** The position of each setting, by its path as JSON. */
  readonly offsets: Map<string, number>;
  readonly referrers: Referrer[];
  readonly duplicates: Problem[];
  /** Settings with invalid text. */
  readonly invalid: Problem[];
}

/** Keys whose value is a name, which may consist of digits. */
const NAME_KEYS: ReadonlySet<string | number | undefined> = new Set(['id', 'nodeID', 'name']);

function visitText(walk: Walk, path: Path, node: Scalar<string>): void {
  const problem = node.type === 'PLAIN' ? quoteProblem(node.value) : undefined;
  if (problem !== undefined) walk.invalid.push({ path, message: problem });
  if (problem !== undefined || !node.value.includes('${')) return;
  for (const name of findReferences(node.value)) walk.referrers.push({ path, name });
  const result = interpolate(node.value, walk.env);
  if (result.ok) node.value = result.value;
  else walk.invalid.push({ path, message: result.problem });
}

/** Records the position of a setting. */
function recordOffset(walk: Walk, path: Path, node: unknown): number | undefined {
  const offset = isNode(node) ? node.range?.[0] : undefined;
  if (offset !== undefined) walk.offsets.set(JSON.stringify(path), offset);
  return offset;
}

function visit(walk: Walk, path: Path, node: unknown): void {
  if (isMap(node)) {
    const names = new Set<string>();
    for (const { key, value } of node.items) {
      if (!isScalar(key)) continue;
      const name = String(key.value);
      const childPath = [...path, name];
      const offset = recordOffset(walk, childPath, key);
      const message = 'is set twice; keep only one';
      if (names.has(name)) walk.duplicates.push({ path: childPath, message, offset });
      names.add(name);
      visit(walk, childPath, value);
    }
  } else if (isSeq(node)) {
    node.items.forEach((item, index) => {
      recordOffset(walk, [...path, index], item);
      visit(walk, [...path, index], item);
    });
  } else if (isScalar(node) && typeof node.value === 'number' && NAME_KEYS.has(path.at(-1))) {
    // Spreadsheets and data frames write whole numbers as 1.0.
    node.value = node.source?.replace(/^(\d+)\.0+$/, '$1');
  } else if (isScalar(node) && typeof node.value === 'number') {
    // YAML would read 10.000 as 10. As text, it is refused by its setting.
    if (explainSeparator(node.source ?? '') !== undefined) node.value = node.source;
  } else if (isScalar<string>(node) && typeof node.value === 'string') {
    visitText(walk, path, node);
  }
}

/**
 * More levels than any configuration has. The parser is recursive, and exhausting the stack might
 * abort the process.
 */
const DEPTH_MAX = 16;

function childrenOf(token: CST.Token): CST.Token[] {
  if (token.type === 'document') return token.value === undefined ? [] : [token.value];
  if (!('items' in token)) return [];
  return token.items.flatMap(({ key, value }) =>
    [key, value].filter((inner) => inner !== undefined && inner !== null),
  );
}

/** The offset at which the text is nested too deeply. Works level by level, without recursion. */
function excessiveDepthAt(tokens: readonly CST.Token[]): number | undefined {
  let level = tokens;
  for (let depth = 0; level.length > 0; depth++) {
    if (depth > DEPTH_MAX) return level[0]?.offset;
    level = level.flatMap(childrenOf);
  }
  return undefined;
}

/** After a colon, a message of the parser quotes the file, and so perhaps a secret. */
function withoutQuotation(message: string): string {
  return message
    .replace(/(?<=\S): [^]*/, '')
    .replace(/\s+/g, ' ')
    .trim();
}

/** One mistake can cause many errors at the same position: only the first is reported. */
function syntaxProblems(errors: readonly YAMLError[]): Problem[] {
  const first = new Map(errors.toReversed().map((error) => [error.pos[0], error]));
  return [...first].map(([offset, { message }]) => ({
    path: [],
    message: `not valid YAML: ${withoutQuotation(message)}; correct it here, or put the text in quotes`,
    offset,
  }));
}

function parse(text: string, lines: LineCounter, walk: Walk): Pick<ConfigDocument, 'tree' | 'problems'> {
  const tokens = [...new Parser(lines.addNewLine).parse(text)];
  const tooDeepAt = excessiveDepthAt(tokens);
  if (tooDeepAt !== undefined) {
    const message = 'is nested too deeply; a configuration has at most four levels';
    return { tree: undefined, problems: [{ path: [], message, offset: tooDeepAt }] };
  }
  const composer = new Composer({ stringKeys: true, uniqueKeys: false });
  const [document, second] = composer.compose(tokens, true, text.length);
  if (document === undefined) return { tree: null, problems: [] };
  visit(walk, [], document.contents);
  const { duplicates, invalid } = walk;
  const errors = syntaxProblems([...document.errors, ...document.warnings]);
  if (second !== undefined)
    errors.push({
      path: [],
      message: 'a second YAML document begins here; use one document per file',
      offset: second.range[0],
    });
  // Keys are not checked if the syntax is wrong.
  if (errors.length > 0) {
    const cause = findSyntaxCause(text);
    return { tree: undefined, problems: cause ? [cause] : [...duplicates, ...errors] };
  }
  try {
    const tree = withoutKeysAt(
      document.toJS(),
      invalid.map(({ path }) => path),
    );
    return { tree, problems: [...duplicates, ...invalid] };
  } catch (error) {
    // Aliases without an anchor, or too many of them.
    const reason = withoutQuotation(messageOf(error));
    const alias = { path: [], message: `can't be read: ${reason}; write it without aliases` };
    return { tree: undefined, problems: [...duplicates, alias] };
  }
}

/** Parses the text of a file. Never throws: errors in the text are returned as problems. */
export function readDocument(raw: string, env: NodeJS.ProcessEnv): ConfigDocument {
  const text = normalize(raw);
  const walk: Walk = { env, offsets: new Map(), referrers: [], duplicates: [], invalid: [] };
  const offsetAt = (path: Path): number =>
    path.length === 0 ? 0 : (walk.offsets.get(JSON.stringify(path)) ?? offsetAt(path.slice(0, -1)));
  const lines = new LineCounter();
  const { tree, problems } = parse(text, lines, walk);
  return {
    tree,
    problems: problems.map((problem) => ({ offset: offsetAt(problem.path), ...problem })),
    references: new Set(walk.referrers.map(({ name }) => name)),
    referrers: walk.referrers,
    offsetAt,
    positionAt(offset) {
      const { line, col } = lines.linePos(offset);
      return `${line}:${col}`;
    },
  };
}
