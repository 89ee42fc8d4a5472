import type { RuleKeys } from './types.js';

/** The keys of a rule for a range, to be shown among the prefixes of other rules. */
export function describeKeys(keys: RuleKeys): string {
  if ('key' in keys) return `(only the key ${JSON.stringify(keys.key)})`;
  const { start, end } = keys;
  return `(from ${JSON.stringify(start)} ${end === undefined ? 'on' : `to before ${JSON.stringify(end)}`})`;
}
