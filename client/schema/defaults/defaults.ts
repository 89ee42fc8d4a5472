/**
 * Two reads of one write must be equal, so a write stores the defaults that it has drawn. A schema
 * may refuse its own default as JSON, as `z.date()` does. Such a default is left to the readers if
 * it is constant, like `new Date(0)`. If it is not, like `new Date()`, the write is refused.
 */

import type { Path } from '../../json.js';
import { createWarnOnce } from '../../warn-once.js';
import { toComparable } from '../fingerprint.js';
import { describeAt, encodePath, listDifferences, listLeaves, readPath } from '../paths.js';
import { ClockProbe, hasTime, toTimeMs } from './clock-probe.js';
import { StoredInput } from './stored-input.js';

const UNSTORABLE =
  "its default can't be stored, and would differ on every read; " +
  'make the field accept its own output as JSON, for example with z.coerce.date() instead of z.date()';
const VARYING =
  "the schema produces a different value on every read, which can't be stored; " +
  'if it comes from a default, set the field explicitly';

const warnOnce = createWarnOnce();

export class Defaults {
  readonly #validate: (value: unknown) => unknown;
  readonly #clock = new ClockProbe();

  constructor(validate: (value: unknown) => unknown) {
    this.#validate = validate;
  }

  /**
   * The text to store for `input`, of which the schema has made `value`. `text` is the JSON of that
   * value, if a read of it has just returned the same.
   */
  encode(input: unknown, value: unknown, text: string | undefined): string {
    if (text !== undefined && !hasTime(text)) return text;
    const output = toComparable(value);
    const changes = listDifferences(input, output);
    const times = changes
      .flatMap((path) => listLeaves(readPath(output, path), path))
      .filter((path) => hasTime(readPath(output, path)));
    if (text !== undefined && times.length === 0) return text;
    const json: unknown = text === undefined ? this.#addDefaults(input, output, changes) : JSON.parse(text);
    const stored = new StoredInput(json, output, this.#validate);
    const unstoredTimes = times.filter((path) => !stored.isLookedUp(path) || stored.findDefault(path));
    if (text !== undefined && unstoredTimes.length === 0) return text;
    this.#makeReadsEqual(stored, output, unstoredTimes);
    return JSON.stringify(stored.json === json ? json : stored.keepKnown());
  }

  /**
   * Adds what the schema has filled in, also a time that is not the given one. Whatever else
   * the caller has given stays, unless `#makeReadsEqual` finds that its reads differ.
   */
  #addDefaults(input: unknown, output: unknown, changes: readonly Path[]): unknown {
    const stored = new StoredInput(input, output, this.#validate);
    const isMissing = (path: Path) => readPath(stored.json, path) === undefined;
    const isOtherTime = (path: Path) => {
      const made = readPath(output, path);
      return hasTime(made) && toTimeMs(made) !== toTimeMs(readPath(stored.json, path));
    };
    const times = changes.filter((path) => !isMissing(path) && isOtherTime(path));
    if (changes.some(isMissing)) stored.add(changes.filter(isMissing));
    const fallbacks = times.filter((path) => !/\d\d/.test(JSON.stringify(readPath(input, path))));
    const rest = [...changes.filter(isMissing), ...fallbacks];
    for (const group of stored.group(rest.filter((path) => stored.isLookedUp(path))))
      if (!stored.add(group)) stored.addInParts(group);
    // Any other field may get its time from a clock too, and a second read misses a rounded time.
    const others = times.filter((path) => isOtherTime(path) && stored.isLookedUp(path));
    for (const group of stored.group(others)) stored.add(group);
    return stored.keepKnown();
  }

  /** Reads the value again, and stores what differs. Throws for a default that still does. */
  #makeReadsEqual(stored: StoredInput, output: unknown, times: readonly Path[]): void {
    const { json } = stored;
    const omitted = stored.lookups.filter((path) => readPath(json, path) === undefined);
    const fields = times.length === 0 ? [] : [...times, ...omitted];
    if (!this.#clock.awaitTick(fields)) {
      const now = new Date(Date.now()).toJSON();
      refuseDefaults(
        stored,
        times.filter((path) => readPath(output, path) === now),
      );
    }
    const misread = stored.listMisread();
    if (misread.length > 0) {
      const names = [...new Set(omitted.flatMap((path) => path.slice(-1)))];
      for (const group of stored.group(misread)) addVarying(stored, group, names);
      const rest = stored.listMisread();
      refuseDefaults(stored, rest);
      // A transform may mean to compute a field in each read, such as an age.
      if (rest[0] !== undefined) warnOnce(describeAt(rest[0], VARYING));
    }
    if (stored.json === json) this.#clock.markChecked(fields);
  }
}

/**
 * A transform may have moved a default. If it has renamed the field, the default belongs under one
 * of the omitted `names`. If it has filtered or sorted a list, the whole list has to be stored.
 */
function addVarying(stored: StoredInput, paths: readonly Path[], names: Path): void {
  if (stored.add(paths) || names.some((name) => stored.add(paths, name))) return;
  for (let depth = (paths[0]?.length ?? 0) - 1; depth > 0; depth -= 1) {
    const parents = paths.map((path) => path.slice(0, depth));
    if (stored.add([...new Map(parents.map((path) => [encodePath(path), path])).values()])) return;
  }
  // Fields of one name may have different schemas.
  for (const path of paths) if (!stored.add([path])) return;
}

function refuseDefaults(stored: StoredInput, varying: readonly Path[]): void {
  for (const [path = []] of stored.group(varying.filter((one) => stored.findDefault(one)))) {
    const field = stored.findDefault(path);
    if (field !== undefined && !stored.isComputed(field, path))
      throw new Error(describeAt(field, UNSTORABLE));
  }
}
