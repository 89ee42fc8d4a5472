/**
 * A text that is too long for one key is stored in parts, and replaced by a placeholder (`note`).
 * The placeholder is stored data, so its wording can't change.
 */

/** Even if JSON escapes each character, a part stays well below the default `limits.valueBytes`. */
export const PART_LENGTH = 65_536;

const NOTE = /^\["too long for quorumkv\/bullmq 0\.6: (\d{1,4}) parts"\]$/;

export function splitText(text: string): { note: string; parts: string[] } {
  const parts: string[] = [];
  for (let at = 0; at < text.length; at += PART_LENGTH) parts.push(text.slice(at, at + PART_LENGTH));
  return { note: `["too long for quorumkv/bullmq 0.6: ${parts.length} parts"]`, parts };
}

/** Returns the number of parts that a placeholder refers to, or 0 for any other value. */
export function countParts(value: unknown): number {
  return typeof value === 'string' ? Number(NOTE.exec(value)?.[1] ?? 0) : 0;
}
