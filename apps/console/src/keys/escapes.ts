/** Finds the characters of keys and values that would be invisible or misleading on a page. */

import { ESCAPED_BYTE } from '../../../../api/escaped-byte.js';

/** Controls and formatting marks, but for the joiners and tags that scripts and emoji need. */
const HIDDEN = String.raw`(?![\u200c\u200d\u{e0020}-\u{e007f}])[\p{Cc}\p{Cf}\u2028\u2029]`;

const NO_BREAK_SPACE = String.raw`[\u00a0\u2007\u202f]`;

const IN_KEY = new RegExp(`(^ +|(?:${HIDDEN}|${NO_BREAK_SPACE}|${ESCAPED_BYTE.source})+|(?<! ) +$)`, 'u');
/** A browser shows tabs and line breaks, except for a line break at the very end. */
const IN_VALUE = new RegExp(String.raw`((?:(?!\t|\r?\n(?!$))${HIDDEN})+)`, 'u');

const NAMES: Readonly<Record<string, string>> = { '\n': '\\n', '\r': '\\r', '\t': '\\t', ' ': '␣' };

function escapeCharacter(character: string): string {
  const code = character.codePointAt(0) ?? 0;
  const isByte = code < 0x80 || code >= 0x10fe80;
  const hex = (isByte ? code & 0xff : code).toString(16).padStart(2, '0');
  return NAMES[character] ?? (isByte ? `\\x${hex}` : `\\u{${hex}}`);
}

/** Plain text at the even indexes, and escape sequences at the odd ones. */
export function splitEscapes(text: string, isValue = false): readonly string[] {
  return text
    .split(isValue ? IN_VALUE : IN_KEY)
    .map((part, at) => (at % 2 === 0 ? part : Array.from(part, escapeCharacter).join('')));
}

/** For a place without markup, such as a question of the browser. */
export const escapeKey = (key: string): string => splitEscapes(key).join('');
