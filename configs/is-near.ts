import { distance } from 'fastest-levenshtein';

/** Whether `given` may be a misspelling of `known`, so that it is worth suggesting. */
export function isNear(given: string, known: string): boolean {
  const [one, other] = [normalize(given), normalize(known)];
  const [shorter, longer] = one.length < other.length ? [one, other] : [other, one];
  // As `warning` for `warn`, or `peerUrls` for `peers`.
  if (shorter.length >= 4 && longer.length <= 2 * shorter.length && longer.includes(shorter.slice(0, -1)))
    return true;
  // Two swapped letters are two edits.
  return distance(one, other) <= Math.max(longer.length < 4 ? 1 : 2, longer.length / 3);
}

function normalize(name: string): string {
  return name.toLowerCase().replaceAll(/[-_]/g, '');
}
