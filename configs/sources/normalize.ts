/** Removes harmless artifacts of editors and word processors, and detects the harmful ones. */

import type { Problem } from '../problem.js';

const JSON_START = /^\s*(?:\/\/.*\n\s*|\/\*(?:[^*]|\*(?!\/))*\*\/\s*)*[{[]/;
/** Also matches those without an end, which would otherwise be scanned again and again. */
const STRING_OR_COMMENT = /"(?:[^"\\\n]|\\.)*"?|\/\/.*|\/\*[^]*?(?:\*\/|$)/g;
/** Spaces at the start of a line, or after an indicator of YAML. */
const SEPARATING_SPACES = /(?<=^|[:,[{-])[ \u00a0]+/gm;

/** Replaces lone CRs, no-break spaces and comments in JSON; every character keeps its position. */
export function normalize(text: string): string {
  const lines = text
    .replace(/\r(?!\n)/g, '\n')
    .replace(SEPARATING_SPACES, (spaces) => ' '.repeat(spaces.length));
  if (!JSON_START.test(lines)) return lines;
  // JSON with JavaScript comments, as some editors write it.
  return lines.replace(STRING_OR_COMMENT, (found) =>
    found.startsWith('"') || (found.startsWith('/*') && !found.endsWith('*/'))
      ? found
      : found.replace(/[^\n]/g, ' '),
  );
}

const CAUSES: readonly (readonly [pattern: RegExp, message: string])[] = [
  [/^[ ]*\t/m, 'this line is indented with a tab, which YAML does not allow; use spaces'],
  [/^[ \t]*```/m, 'this is a Markdown fence; remove the line'],
];

/** Finds the cause of a syntax error that the parser reports elsewhere. */
export function findSyntaxCause(text: string): Problem | undefined {
  for (const [pattern, message] of CAUSES) {
    const found = pattern.exec(text);
    if (found !== null) return { path: [], message, offset: found.index + found[0].search(/\S|\t/) };
  }
  return undefined;
}

const TYPOGRAPHIC_QUOTE = /[\u2018-\u201f\u00ab\u00bb]/;

/** The problem with a value in typographic quotes, if any. It does not show a possible secret. */
export function quoteProblem(text: string): string | undefined {
  return TYPOGRAPHIC_QUOTE.test(text.charAt(0)) || TYPOGRAPHIC_QUOTE.test(text.slice(-1))
    ? 'has typographic quotes; use straight quotes, or none'
    : undefined;
}
