/** Validates settings against the schema, and reports all problems at once. */

import { distance } from 'fastest-levenshtein';
import type { z } from 'zod';
import { formatPath, type Path, type Problem } from '../problem.js';
import { FILE_SCHEMA, KNOWN_KEYS, type FileConfig } from '../schema.js';
import { getAt, withoutKeyAt, withValueAt } from '../tree.js';

/** The additional edit distance of keys in other sections. */
const OTHER_SECTION_COST = 2;

const sectionName = (path: Path): string => formatPath(path).replace(/\[\d+\]/g, '[]');

/** The path of the known key that is most similar to an unknown one in `section`. */
function nearestKey(section: Path, unknown: string): string {
  let best = { key: '', cost: Infinity };
  for (const [name, keys] of KNOWN_KEYS) {
    const own = name === sectionName(section);
    if (!own && name.includes('[]')) continue;
    for (const key of keys) {
      const edits = distance(unknown.toLowerCase(), key.toLowerCase());
      const cost = edits + (own || edits === 0 ? 0 : OTHER_SECTION_COST);
      if (cost >= best.cost) continue;
      const parent = own ? formatPath(section) : name;
      best = { key: parent === '' ? key : `${parent}.${key}`, cost };
    }
  }
  return best.key;
}

type Issue = z.core.$ZodIssue;

function issuePath(issue: Issue): Path {
  return issue.path.map((step) => (typeof step === 'symbol' ? String(step) : step));
}

function problemsOf(issue: Issue): Problem[] {
  const path = issuePath(issue);
  if (issue.code !== 'unrecognized_keys') return [{ path, message: issue.message }];
  return issue.keys.map((key) => ({
    path: [...path, key],
    message: `is not a known key; did you mean ${nearestKey(path, key)}?`,
  }));
}

/** Converts interpolated strings to numbers where the schema requires one. */
function coerceNumbers(tree: unknown, interpolated: readonly Path[]): unknown {
  const refused = new Set(
    FILE_SCHEMA.safeParse(tree).error?.issues.map((issue) => formatPath(issuePath(issue))),
  );
  return interpolated.reduce((current, path) => {
    const value = getAt(current, path);
    const isNumber =
      typeof value === 'string' && /^\d+(\.\d+)?$/.test(value) && refused.has(formatPath(path));
    return isNumber ? withValueAt(current, path, Number(value)) : current;
  }, tree);
}

/** Returns the valid settings, and a problem for each invalid one. */
export function validate(
  tree: unknown,
  interpolated: readonly Path[],
): { readonly settings: FileConfig; readonly problems: readonly Problem[] } {
  const candidate = coerceNumbers(tree, interpolated);
  const parsed = FILE_SCHEMA.safeParse(candidate);
  if (parsed.success) return { settings: parsed.data, problems: [] };
  const problems = parsed.error.issues.flatMap(problemsOf);
  const valid = problems.reduce((rest, { path }) => withoutKeyAt(rest, path), candidate);
  return { settings: FILE_SCHEMA.parse(valid ?? {}), problems };
}
