/** Splits a line of the prompt into words, as a shell does. */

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
