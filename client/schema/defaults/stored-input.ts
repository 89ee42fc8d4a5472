/** A Standard Schema does not tell which of its defaults it accepts as input, so they are tried. */

import { isRecord, type Path } from '../../json.js';
import { INSTANCE, toComparable } from '../fingerprint.js';
import { keepKnownFields, listLookups } from '../known-fields.js';
import {
  encodePath,
  groupByField,
  groupByFieldOrRecord,
  listDifferences,
  listPrefixes,
  readPath,
  writePath,
} from '../paths.js';
import { awaitNextMs, hasTime } from './clock-probe.js';

/** After this many failed trials, a write stores no further default. */
const FAILURES_MAX = 256;

/** The JSON that a write will store. It takes parts of the output, if readers get them back. */
export class StoredInput {
  json: unknown;
  /** The fields for which the schema has looked in the first `json`, present or not. */
  readonly lookups: readonly Path[];
  readonly #lookupKeys: Set<string>;
  readonly #output: unknown;
  readonly #validate: (value: unknown) => unknown;
  #failures = 0;

  /** `output` is what readers should get, as `toComparable` returns it. */
  constructor(json: unknown, output: unknown, validate: (value: unknown) => unknown) {
    this.json = json;
    this.#output = output;
    this.#validate = validate;
    this.lookups = listLookups(json, validate);
    this.#lookupKeys = new Set(this.lookups.map(encodePath));
  }

  isLookedUp(path: Path): boolean {
    return this.#lookupKeys.has(encodePath(path));
  }

  /** The field at or above this path that the schema fills in, since it is missing or null. */
  findDefault(path: Path): Path | undefined {
    return listPrefixes(path).find(
      (field) => (readPath(this.json, field) ?? null) === null && this.isLookedUp(field),
    );
  }

  /** Groups the paths that are tried together. Only the schema can name a field that is missing. */
  group(paths: readonly Path[]): Path[][] {
    const isOmitted = (path: Path) => readPath(this.json, path) === undefined && this.isLookedUp(path);
    return [
      ...groupByField(paths.filter(isOmitted)),
      ...groupByFieldOrRecord(paths.filter((path) => !isOmitted(path))),
    ];
  }

  /**
   * Whether a transform computes the output at `path` anew even if `field` has a value. A default
   * would give way to that value.
   */
  isComputed(field: Path, path: Path): boolean {
    const read = (json: unknown) => JSON.stringify(readPath(toComparable(this.#validate(json)), path));
    const verdicts = listSamples(readPath(this.#output, field)).flatMap((sample) => {
      const readSample = () => read(writePath(copy(this.json), field, sample));
      try {
        const first = readSample();
        if (first === read(copy(this.json))) return true;
        awaitNextMs();
        return first !== readSample();
      } catch {
        // The field takes no value of this type.
        return [];
      }
    });
    return verdicts.length > 0 && verdicts.every(Boolean);
  }

  /** Where a read differs from the output. Throws if the schema refuses the JSON. */
  listMisread(json = this.json): Path[] {
    return listDifferences(toComparable(this.#validate(copy(json))), this.#output);
  }

  /** The JSON without the fields that the schema ignores. */
  keepKnown(): unknown {
    return keepKnownFields(this.json, this.#validate);
  }

  /** Stores the output at all these paths, or at none. With `name`, their fields get that name. */
  add(paths: readonly Path[], name?: string | number): boolean {
    return [(value: unknown) => value, toOtherType].some((convert) =>
      this.#attempt(paths, () => this.#write(paths, convert, name)),
    );
  }

  /** For defaults that are objects, of which the schema accepts only some fields as input. */
  addInParts(paths: readonly Path[]): boolean {
    if (!paths.every((path) => isRecord(readPath(this.#output, path)))) return false;
    return [keepPlainFields, () => ({})].some((convert) =>
      this.#attempt(paths, () => {
        this.#write(paths, convert);
        const rest = paths.flatMap((path) =>
          listDifferences(readPath(this.json, path), readPath(this.#output, path), path),
        );
        for (const group of groupByField(rest)) if (!this.add(group)) this.addInParts(group);
      }),
    );
  }

  #write(paths: readonly Path[], convert: (value: unknown) => unknown, name?: string | number): void {
    this.json = copy(this.json);
    for (const path of paths) {
      const text = JSON.stringify(convert(readPath(this.#output, path)));
      if (text.includes(INSTANCE)) throw new Error("this default can't be represented in JSON");
      this.json = writePath(
        this.json,
        name === undefined ? path : [...path.slice(0, -1), name],
        JSON.parse(text),
      );
    }
  }

  /** Undoes the change, unless readers then get the output at these paths, and lose nothing. */
  #attempt(paths: readonly Path[], change: () => void): boolean {
    if (this.#failures >= FAILURES_MAX) return false;
    const before = this.json;
    try {
      change();
      if (this.#improves(before, paths)) return true;
    } catch {
      // The value can't stand at that place, or the schema refuses it.
    }
    this.json = before;
    this.#failures += 1;
    return false;
  }

  #improves(before: unknown, paths: readonly Path[]): boolean {
    const [misread, added] = [this.listMisread(), new Set(paths.map(encodePath))];
    if (misread.some((path) => listPrefixes(path).some((prefix) => added.has(encodePath(prefix)))))
      return false;
    // Other defaults and times may have been right before only by chance.
    const others = misread.filter(
      (path) => !this.findDefault(path) && !hasTime(readPath(this.#output, path)),
    );
    if (others.length === 0) return true;
    const earlier = new Set(this.listMisread(before).map(encodePath));
    return others.every((path) => earlier.has(encodePath(path)));
  }
}

function copy(json: unknown): unknown {
  return JSON.parse(JSON.stringify(json));
}

/** A schema may make a `Date` of a number, and a number or a bigint of a string. */
function toOtherType(value: unknown): unknown {
  if (typeof value === 'number') return String(value);
  if (typeof value !== 'string') return value;
  if (/^-?\d+n$/.test(value)) return value.slice(0, -1);
  return /^\d{4}-.*Z$/.test(value) ? Date.parse(value) : value;
}

/** Inputs that a field with this output may accept. A date is moved, so that it is not "now". */
function listSamples(output: unknown): unknown[] {
  const other = toOtherType(output);
  if (typeof other !== 'number') return [output, other];
  const date = new Date(other - 1);
  return [date, date.toJSON(), date.getTime()];
}

/** Leaves out whatever may have been a `Date`, a bigint, a collection or another instance. */
function keepPlainFields(record: unknown): unknown {
  const isPlain = (field: unknown) =>
    typeof field === 'string'
      ? field !== INSTANCE && toOtherType(field) === field
      : typeof field !== 'object';
  return Object.fromEntries(Object.entries(record as object).filter(([, field]) => isPlain(field)));
}
