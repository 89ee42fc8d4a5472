/** The differences between two values, as the lines of a unified diff. */

import { diffWordsWithSpace, structuredPatch } from 'diff';
import type { WireValue } from '../../../../../api/types.js';
import { formatValue } from '../value.js';

const CONTEXT_LINES = 3;
/** The time of the algorithm grows with the square of the changes, and it blocks the page. */
const CHANGED_LINES_MAX = 1_000;
const CHANGED_WORDS_MAX = 50;

export interface DiffLine {
  /** A `gap` stands for unchanged lines that are left out. */
  readonly kind: 'same' | 'added' | 'removed' | 'gap';
  /** The words that differ from the line's counterpart are at the odd indexes. */
  readonly parts: readonly string[];
}

export type Differences =
  | { readonly status: 'different'; readonly lines: readonly DiffLine[] }
  /** `beyond-dump`: binary values that differ only after the bytes that are shown. */
  | { readonly status: 'equal' | 'too-many' | 'beyond-dump' };

const KINDS: Readonly<Record<string, DiffLine['kind']>> = { ' ': 'same', '+': 'added', '-': 'removed' };

/** Compares values as the console shows them: JSON indented, binary as a hex dump. */
export function compareValues(before: WireValue | undefined, after: WireValue | undefined): Differences {
  if (before?.value === after?.value && before?.valueBase64 === after?.valueBase64)
    return { status: 'equal' };
  const format = (value: WireValue | undefined) => value && formatValue(value).text;
  let texts = [format(before), format(after)];
  if (texts[0] === texts[1]) {
    if (before?.value === undefined) return { status: 'beyond-dump' };
    // The same JSON with other white space.
    texts = [before.value, after?.value];
  }
  const [from = '', to = ''] = texts.map((text) => (text === undefined ? '' : `${text}\n`));
  const options = { context: CONTEXT_LINES, maxEditLength: CHANGED_LINES_MAX };
  const patch = structuredPatch('', '', from, to, '', '', options);
  if (patch === undefined) return { status: 'too-many' };
  const lines = patch.hunks.flatMap(({ oldStart, lines: hunk }): DiffLine[] => [
    ...(oldStart > 1 ? [{ kind: 'gap', parts: [] } as const] : []),
    ...hunk.map((_, at) => toDiffLine(hunk, at)),
  ]);
  return { status: 'different', lines };
}

function toDiffLine(hunk: readonly string[], at: number): DiffLine {
  const line = hunk[at] ?? '';
  const kind = KINDS[line.charAt(0)] ?? 'same';
  const removedAt = kind === 'added' ? at - 1 : at;
  const marks = [-1, 0, 1, 2].map((offset) => hunk[removedAt + offset]?.charAt(0) ?? ' ').join('');
  // Words are marked where one line replaces one other.
  if (marks !== ' -+ ') return { kind, parts: [line.slice(1)] };
  const [from = '', to = ''] = hunk.slice(removedAt, removedAt + 2).map((text) => text.slice(1));
  const words = diffWordsWithSpace(from, to, { maxEditLength: CHANGED_WORDS_MAX });
  if (words === undefined) return { kind, parts: [line.slice(1)] };
  const parts = words
    .filter(({ added, removed }) => !(kind === 'added' ? removed : added))
    .flatMap(({ value, added, removed }) => (added || removed ? ['', value] : [value, '']));
  return { kind, parts };
}
