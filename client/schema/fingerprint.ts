import { isRecord } from '../json.js';

/** Compares the outputs of schemas. */

let instances = 0;

/** Equal for values with the same content, also of types that JSON lacks. */
export function fingerprint(value: unknown): string {
  // An instance with only private fields would be equal to any other, and be stored as `{}`.
  return stringifyContent(value, () => `instance ${(instances += 1)}`);
}

/** Stands for an instance with only private fields. */
export const INSTANCE = '[quorumkv: an instance without fields]';

/** The content as a JSON value, to compare it part by part. */
export function toComparable(value: unknown): unknown {
  return (JSON.parse(stringifyContent([value], () => INSTANCE)) as unknown[])[0];
}

function stringifyContent(value: unknown, nameInstance: () => string): string {
  return JSON.stringify(value, (_, part: unknown) => {
    if (typeof part === 'bigint') return `${part}n`;
    if (part instanceof Set || part instanceof Map) return Array.from<unknown>(part);
    if (!isRecord(part)) return part;
    if (Object.keys(part).length === 0 && isInstance(part)) return nameInstance();
    return Object.fromEntries(Object.entries(part).sort(([a], [b]) => (a < b ? -1 : 1)));
  });
}

/** Not by comparing with `Object.prototype`, of which Jest has several. */
function isInstance(value: object): boolean {
  return Object.getPrototypeOf(Object.getPrototypeOf(value) ?? value) !== null;
}
