/** Finds the stored data that a schema leaves out of its output. */

import { getTag, isDate } from '../json.js';
import { fingerprint, groupBy } from './compare.js';
import { listRejectedPaths } from './validate.js';

/** Each field costs runs of the schema, which adds up for the keys of a large record. */
const FALLBACK_CHECKS_MAX = 100;

/** Creates an input that the schema gets instead of a stored part. */
type Probe = () => unknown;

/** The fingerprints of what a stored null may always become. */
const EMPTY_VALUES = new Set([undefined, '', [], {}, false].map(fingerprint));

/** The names that `listParts` gives to the parts that lead to a part. */
type Path = readonly unknown[];

type Part = readonly [name: unknown, part: unknown];

/** A stored part, and what the schema has made of it. */
interface Changed {
  readonly path: Path;
  readonly shown: unknown;
}

/** The nulls and other single values that the schema has changed, and the parts around them. */
type Changes = Readonly<Record<'nulls' | 'singles' | 'containers', Changed[]>>;

/** A stored part that the schema leaves out or replaces. `null` is a fallback for a stored null. */
export interface Dropped {
  readonly path: Path;
  readonly kind: 'missing' | 'fallback' | 'null';
}

/** Runs the schema with the probe in the place of each of these parts. */
type Run = (group: readonly Changed[], probe: Probe) => unknown;

/** A changed part, and what the schema returns for a probe in its place. */
interface Accepted extends Changed {
  readonly probed: unknown;
}

/**
 * Finds a stored field or list item that the schema drops, or a part that it replaces with a
 * fallback. A single value may be normalized.
 *
 * @param parse returns a new copy of the stored value each time
 */
export function findDropped(
  parse: () => unknown,
  validate: (value: unknown) => unknown,
): Dropped | undefined {
  const changes: Changes = { nulls: [], singles: [], containers: [] };
  const missing = findMissing(parse(), validate(parse()), [], changes);
  if (typeof missing !== 'string') return { path: missing, kind: 'missing' };
  const run: Run = (group, probe) => validate(replaceParts(parse(), group, probe));
  const fallback = findFallback(changes, run, () => validate(parse()));
  if (fallback !== undefined) return { path: fallback.path, kind: 'fallback' };
  // A schema that is written for null, such as `n ?? 0` on a nullable number, rejects one of these.
  const candidates = omitRejected(changes.nulls, run, () => 1);
  const takingFalse = probeSingles(candidates, run, () => false);
  const [replaced] = probeFields(takingFalse, run, () => 1);
  return replaced && { path: replaced.path, kind: 'null' };
}

/** A fallback is recognized because the schema also returns it for nonsense. */
function findFallback({ singles, containers }: Changes, run: Run, rerun: () => unknown): Changed | undefined {
  const isSame = ({ shown, probed }: Accepted) => fingerprint(probed) === fingerprint(shown);
  const takingObject = probeSingles(singles, run, () => ({}));
  const constant =
    probeFields(containers, run, () => false).find(isSame) ??
    takingObject.find(isSame) ??
    probeSingles(singles, run, () => 'zq~no such value').find(isSame);
  if (constant !== undefined || takingObject.length === 0) return constant;
  // A random id or the current time differs instead. This run must follow the probes: if the clock
  // ticked before a probe, that probe differed, and so does this run.
  const readAgain = createPathReader(rerun());
  return takingObject.find(({ path, shown }) => fingerprint(readAgain(path)) !== fingerprint(shown));
}

/** Like `probeFields`, for parts of which none contains another. */
function probeSingles(all: readonly Changed[], run: Run, probe: Probe): Accepted[] {
  return probeFields(omitRejected(all, run, probe), run, probe);
}

/** The parts in whose place the schema accepts the probe. */
function probeFields(all: readonly Changed[], run: Run, probe: Probe): Accepted[] {
  // The same field of all items of a list is tried at once.
  const fields = groupBy(all, ({ path, shown }) =>
    JSON.stringify([getTag(shown), ...path.map((at) => typeof at === 'string' && at)]),
  );
  return [...fields.values()].slice(0, FALLBACK_CHECKS_MAX).flatMap((group) => {
    try {
      const readProbed = createPathReader(run(group, probe));
      return group.map(({ path, shown }) => ({ path, shown, probed: readProbed(path) }));
    } catch {
      // The schema rejects the input, so it has no fallback there.
      return [];
    }
  });
}

/**
 * Leaves out the values in whose place the schema rejects the probe. One run thus clears a whole
 * record of normalized dates, whose keys would each take their own.
 */
function omitRejected(all: readonly Changed[], run: Run, probe: Probe): readonly Changed[] {
  if (all.length <= 1) return all;
  try {
    run(all, probe);
    return all;
  } catch (error) {
    const rejected = new Set(listRejectedPaths(error).map((names) => JSON.stringify(names)));
    return all.filter(({ path }) => !rejected.has(JSON.stringify(path.map(String))));
  }
}

/** The path of the first part that `shown` lacks. Without one, says whether anything differs. */
function findMissing(
  stored: unknown,
  shown: unknown,
  path: Path,
  changes: Changes,
): Path | 'same' | 'changed' {
  if (stored === shown) return 'same';
  const parts = listParts(stored);
  if (parts.length === 0) {
    if (fingerprint(stored) === fingerprint(shown) || isSameInstant(stored, shown)) return 'same';
    if (!isHarmless(stored, shown)) changes[stored === null ? 'nulls' : 'singles'].push({ path, shown });
    return 'changed';
  }
  const shownParts = new Map(listParts(shown));
  let isChanged = false;
  for (const [name, part] of parts) {
    if (!shownParts.has(name) && part !== undefined) return [...path, name];
    const result = findMissing(part, shownParts.get(name), [...path, name], changes);
    if (typeof result !== 'string') return result;
    isChanged ||= result === 'changed';
  }
  if (isChanged) changes.containers.push({ path, shown });
  return isChanged ? 'changed' : 'same';
}

function isSameInstant(stored: unknown, shown: unknown): boolean {
  const isTime = typeof stored === 'string' || typeof stored === 'number';
  return isTime && isDate(shown) && new Date(stored).getTime() === shown.getTime();
}

/**
 * True if the stored value holds nothing, or the output says the same. Such an output may equal a
 * fallback by chance, as when `z.coerce.number().catch(0)` reads `'0'`.
 */
function isHarmless(stored: unknown, shown: unknown): boolean {
  if (stored === null) return EMPTY_VALUES.has(fingerprint(shown));
  if (stored === undefined || getTag(stored) === 'Object') return true;
  if (shown === undefined) return stored === '';
  if (typeof stored === 'object' || typeof shown === 'object') return false;
  // oxlint-disable-next-line eqeqeq -- a coercion such as that of '1.0' to 1 loses nothing
  return stored == shown || toBareText(stored) === toBareText(shown);
}

function toBareText(primitive: unknown): string {
  return String(primitive).trim().toLowerCase();
}

/** The fields or items of a value as it would be stored. A single value has none. */
function listParts(given: unknown): Part[] {
  if (typeof given !== 'object' || given === null || ArrayBuffer.isView(given)) return [];
  const { toJSON } = given as { toJSON?: unknown };
  const value: unknown = typeof toJSON === 'function' ? toJSON.call(given) : given;
  if (Array.isArray(value) || value instanceof Set) return [...Array.from<unknown>(value).entries()];
  if (value instanceof Map) return hasObjectKey(value) ? [...[...value].entries()] : [...value];
  return typeof value === 'object' && value !== null ? Object.entries(value) : [];
}

/** An object as a key has no identity in another copy of the map, so its position stands for it. */
function hasObjectKey(map: Map<unknown, unknown>): boolean {
  return [...map.keys()].some((key) => key instanceof Object);
}

/** Puts the probe at each path of the group, none of which leads through another. */
function replaceParts(value: unknown, group: readonly Changed[], probe: Probe, depth = 0): unknown {
  if (group[0]?.path.length === depth) return probe();
  const groups = groupBy(group, ({ path }) => path[depth]);
  const replace = (name: unknown, part: unknown): unknown => {
    const inner = groups.get(name);
    return inner === undefined ? part : replaceParts(part, inner, probe, depth + 1);
  };
  if (value instanceof Set || value instanceof Map) {
    const parts = listParts(value).map(([name, part]): Part => [name, replace(name, part)]);
    const items = parts.map(([, part]) => part);
    return value instanceof Set ? new Set(items) : new Map(hasObjectKey(value) ? (items as Part[]) : parts);
  }
  const fields = value as Record<string, unknown>;
  for (const name of groups.keys()) fields[String(name)] = replace(name, fields[String(name)]);
  return fields;
}

/** Reads parts of the output, and lists each of its objects only once. */
function createPathReader(output: unknown): (path: Path) => unknown {
  const listed = new Map<unknown, Map<unknown, unknown>>();
  const readPart = (value: unknown, name: unknown): unknown => {
    if (!listed.has(value)) listed.set(value, new Map(listParts(value)));
    return listed.get(value)?.get(name);
  };
  return (path) => path.reduce(readPart, output);
}
