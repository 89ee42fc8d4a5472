/** A Standard Schema does not tell which fields it knows, so they are found by running it. */

import { fingerprint } from './fingerprint.js';
import { isRecord, type Path } from '../json.js';

/** A schema that renames the keys of a large record would otherwise run once for each of them. */
const PROBES_MAX = 256;

/** The JSON value without the fields that make no difference to `validate`, which may throw. */
export function keepKnownFields(input: unknown, validate: (value: unknown) => unknown): unknown {
  const { watched, used } = watchFields(input);
  // The fingerprint reads the fields that the schema passes on without looking at them.
  const expected = fingerprint(validate(watched));
  const output: unknown = JSON.parse(expected);
  const givesSame = (value: unknown): boolean => {
    try {
      return fingerprint(validate(JSON.parse(JSON.stringify(value)))) === expected;
    } catch {
      return false;
    }
  };
  // A schema that copies its input, as by `{ ...old }`, has read every field. So those that the
  // output lacks are left out on trial: all at once, and else by halves.
  let known = used();
  let probes = 0;
  const probe = (names: readonly string[]): void => {
    if (names.length === 0 || (probes += 1) > PROBES_MAX) return;
    const dropped = new Set(names);
    const fewer = filterLacking(known, output, (name) => !dropped.has(name));
    if (givesSame(fewer)) known = fewer;
    else if (names.length > 1) {
      probe(names.slice(0, names.length >> 1));
      probe(names.slice(names.length >> 1));
    }
  };
  const suspects = new Set<string>();
  filterLacking(known, output, (name) => suspects.add(name).size > 0);
  probe([...suspects]);
  return known;
}

/** The fields for which `validate` looks in a JSON value, also those that the value lacks. */
export function listLookups(input: unknown, validate: (value: unknown) => unknown): Path[] {
  const lookups: Path[] = [];
  try {
    fingerprint(validate(watchFields(input, (path) => void lookups.push(path)).watched));
  } catch {
    // A schema that calls `structuredClone` takes no proxy, so its further lookups stay unknown.
  }
  return lookups;
}

/** Of the fields that `output` lacks at the same place, it keeps those for which `keep` holds. */
function filterLacking(input: unknown, output: unknown, keep: (name: string) => boolean): unknown {
  if (Array.isArray(input))
    return input.map((item, index) => filterLacking(item, Array.isArray(output) && output[index], keep));
  if (!isRecord(input)) return input;
  const made = isRecord(output) ? output : {};
  const kept = Object.entries(input).filter(([name]) => Object.hasOwn(made, name) || keep(name));
  return Object.fromEntries(kept.map(([name, field]) => [name, filterLacking(field, made[name], keep)]));
}

/** `used` returns the JSON value without the fields that nobody has read from `watched`. */
function watchFields(
  value: unknown,
  onLookup?: (path: Path) => void,
): { readonly watched: unknown; readonly used: () => unknown } {
  const watchPart = (part: unknown, name: string | number) =>
    watchFields(part, onLookup && ((path) => onLookup([name, ...path])));
  if (Array.isArray(value)) {
    const items = value.map(watchPart);
    return { watched: items.map(({ watched }) => watched), used: () => items.map(({ used }) => used()) };
  }
  if (!isRecord(value)) return { watched: value, used: () => value };
  const fields = Object.entries(value).map(([name, field]) => [name, watchPart(field, name)] as const);
  const seen = new Set<PropertyKey>();
  const note = (name: string | symbol): void => {
    if (typeof name === 'string' && !seen.has(name)) onLookup?.([name]);
    seen.add(name);
  };
  return {
    watched: new Proxy(Object.fromEntries(fields.map(([name, { watched }]) => [name, watched])), {
      get(target, name): unknown {
        note(name);
        return Reflect.get(target, name);
      },
      has(target, name) {
        note(name);
        return Reflect.has(target, name);
      },
    }),
    // An object that was never looked into has been taken as a whole.
    used: () =>
      seen.size === 0
        ? value
        : Object.fromEntries(fields.flatMap(([name, { used }]) => (seen.has(name) ? [[name, used()]] : []))),
  };
}
