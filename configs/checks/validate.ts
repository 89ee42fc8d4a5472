/** Validates settings against the schema, and reports all problems at once. */

import { distance } from 'fastest-levenshtein';
import type { z } from 'zod';
import { isNear } from '../is-near.js';
import { formatPath, PROBLEMS_SHOWN_MAX, type Path, type Problem } from '../problem.js';
import { FILE_SCHEMA, KNOWN_KEYS, type FileConfig } from '../schema.js';
import { withoutKeysAt } from '../tree.js';

/** The additional edit distance of keys in other sections. */
const OTHER_SECTION_COST = 2;

/** Longer than any known key. */
const COMPARED_LENGTH_MAX = 64;

const sectionName = (path: Path): string => formatPath(path).replace(/\[\d+\]/g, '[]');

/** The end of a message, with the known key that is most similar. Empty if none is near. */
function suggestKey(section: Path, unknown: string): string {
  const compared = unknown.slice(0, COMPARED_LENGTH_MAX).toLowerCase();
  let best = { key: '', cost: Infinity };
  for (const [name, keys] of KNOWN_KEYS) {
    const own = name === sectionName(section);
    if (!own && name.includes('[]')) continue;
    for (const key of keys) {
      const edits = distance(compared, key.toLowerCase());
      const cost = edits + (own || edits === 0 ? 0 : OTHER_SECTION_COST);
      if (cost >= best.cost || !isNear(compared, key)) continue;
      const parent = own ? formatPath(section) : name;
      best = { key: parent === '' ? key : `${parent}.${key}`, cost };
    }
  }
  return best.key === '' ? '' : `; did you mean ${best.key}?`;
}

type Issue = z.core.$ZodIssue;

function issuePath(issue: Issue): Path {
  return issue.path.map((step) => (typeof step === 'symbol' ? String(step) : step));
}

function problemsOf(issue: Issue): Problem[] {
  const path = issuePath(issue);
  if (issue.code !== 'unrecognized_keys') return [{ path, message: issue.message }];
  return issue.keys.map((key, index) => ({
    path: [...path, key],
    // The search for a similar key is too costly for the problems that are only counted.
    message: `is not a known key${index < PROBLEMS_SHOWN_MAX ? suggestKey(path, key) : ''}`,
  }));
}

/** Returns the valid settings, and a problem for each invalid one. */
export function validate(tree: unknown): {
  readonly settings: FileConfig;
  readonly problems: readonly Problem[];
} {
  const parsed = FILE_SCHEMA.safeParse(tree);
  if (parsed.success) return { settings: parsed.data, problems: [] };
  const problems = parsed.error.issues.flatMap(problemsOf);
  const valid = withoutKeysAt(
    tree,
    problems.map(({ path }) => path),
  );
  return { settings: FILE_SCHEMA.parse(valid ?? {}), problems };
}
