/**
 * Records how far a term's leader had applied the log when its process exited. Only that process
 * could acknowledge the term's writes, so this proves that no write after that index was
 * acknowledged. The state can't prove that, since it may lose its newest writes or be rebuilt.
 */

import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { z } from 'zod';
import { ifExists, jsonOf, replaceFileSync } from '../files.js';

const FILE = 'ended-terms.json';

export const ENDED_TERMS = z.array(z.object({ term: z.int(), applied: z.int() })).readonly();

export type EndedTerms = z.infer<typeof ENDED_TERMS>;

/** A damaged file is treated like a missing one: no terms are known to have ended. */
export async function readEndedTerms(dataDir: string): Promise<EndedTerms> {
  const text = await ifExists(readFile(path.join(dataDir, FILE), 'utf8'));
  return ENDED_TERMS.safeParse(jsonOf(text ?? '[]')).data ?? [];
}

/** Synchronous, since the process may exit next. */
export function writeEndedTerms(dataDir: string, terms: EndedTerms): void {
  try {
    replaceFileSync(path.join(dataDir, FILE), `${JSON.stringify(terms)}\n`);
  } catch {
    // Without this file no entry can be skipped, which is safe.
  }
}
