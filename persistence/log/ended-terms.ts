/**
 * How far the leader of a term had applied the log when its process ended. Only that process can
 * acknowledge the writes of its term, so it is proof that those after this index never were. The
 * state can't give that proof, since it may lose its end, or be rebuilt.
 */

import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import { ifExists, jsonOf, replaceFileSync } from '../files.js';

const FILE = 'ended-terms.json';

export const ENDED_TERMS = z.array(z.object({ term: z.int(), applied: z.int() })).readonly();

export type EndedTerms = z.infer<typeof ENDED_TERMS>;

/** A damaged file proves nothing, like a missing one. */
export async function readEndedTerms(dataDir: string): Promise<EndedTerms> {
  const text = await ifExists(readFile(path.join(dataDir, FILE), 'utf8'));
  return ENDED_TERMS.safeParse(jsonOf(text ?? '[]')).data ?? [];
}

/** Synchronous, since the process may exit next. */
export function writeEndedTerms(dataDir: string, terms: EndedTerms): void {
  try {
    replaceFileSync(path.join(dataDir, FILE), `${JSON.stringify(terms)}\n`);
  } catch {
    // Without the proof no entry is skipped, which is safe.
  }
}
