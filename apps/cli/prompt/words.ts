/** Splits a line of the prompt into words, as a shell does. */

import { quote as quoteForShell } from 'shlex';

/** Throws an error for an unclosed quote. */
export function splitWords(line: string): string[] {
  const words: string[] = [];
  let word: string | undefined;
  let quote: string | undefined;
  for (let at = 0; at < line.length; at += 1) {
    const character = line.charAt(at);
    if (quote === undefined && /\s/.test(character)) {
      if (word !== undefined) words.push(word);
      word = undefined;
    } else if (character === quote) quote = undefined;
    else if (quote === undefined && (character === '"' || character === "'")) {
      quote = character;
      word ??= '';
    } else if (character === '\\' && escapes(line.charAt(at + 1), quote)) {
      at += 1;
      word = (word ?? '') + line.charAt(at);
    } else word = (word ?? '') + character;
  }
  if (quote !== undefined) throw new Error(`the quote ${quote} is not closed`);
  if (word !== undefined) words.push(word);
  return words;
}

/** Whether a backslash escapes this character (POSIX Shell Command Language, 2.2). */
function escapes(next: string, quote: string | undefined): boolean {
  if (next === '' || quote === "'") return false;
  return quote === undefined || '$`"\\'.includes(next);
}

/** Quotes a word if necessary. */
export function quoteWord(word: string): string {
  return /^[^\s"'\\]+$/.test(word) ? word : `"${word.replace(/["\\]/g, '\\$&')}"`;
}

/** If the line has bare JSON, whose quotes `splitWords` removes, returns a line that keeps them. */
export function quoteBareJson(line: string): string | undefined {
  const end = Math.max(line.lastIndexOf('}'), line.lastIndexOf(']')) + 1;
  // The first bracket may be that of a key, such as `{user}/1`.
  for (const { index } of [...line.matchAll(/(?<=\s)[[{]/g)].slice(0, 2)) {
    const [head, json] = [line.slice(0, index), line.slice(index, end)];
    try {
      splitWords(head);
      JSON.parse(json);
      return json.includes('"') ? head + quoteForShell(json) + line.slice(end) : undefined;
    } catch {
      // The bracket is within quotes, or begins no JSON.
    }
  }
  return undefined;
}
