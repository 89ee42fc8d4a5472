/**
 * The options of the writes of keys, each declared once. Their types, their encoding in the log,
 * the schemas of requests and the checks of the SDK all follow from this table.
 */

/** The kinds of options, each with its type in JSON. */
export interface WireTypes {
  readonly flag: boolean;
  readonly integer: number;
  readonly ttl: number;
  readonly date: number;
  readonly revision: string;
  readonly lease: string;
}

export type OptionKind = keyof WireTypes;

export interface OptionSpec {
  readonly kind: OptionKind;
  /** The feature of the state (`state-machine/kv/state-format.ts`) that it needs. */
  readonly feature: string;
  readonly description: string;
}

/** A write has one of them at most. */
export const CONDITIONS = ['ifRevision', 'ifAbsent', 'ifExists'] as const;

const ifRevision = {
  kind: 'revision',
  feature: 'base',
  description: 'Only if the key has this revision',
} as const;
const ifExists = { kind: 'flag', feature: 'base', description: 'Only if the key exists' } as const;
const expiresAt = {
  kind: 'date',
  feature: 'dates',
  description: 'The expiry date in milliseconds since 1970, instead of ttlMs',
} as const;
const pauseTtl = {
  kind: 'flag',
  feature: 'pauseTtl',
  description: "With ttlMs: pause the time to live while the cluster can't commit writes",
} as const;

/** Continues a sentence that begins with `pauseTtl`. */
export const PAUSE_NEEDS_TTL = 'requires a time to live; pass ttlMs too, or omit pauseTtl';

/** The latest time that a `Date` can hold. */
export const DATE_MS_MAX = 8.64e15;

/** What is wrong with a date, to be appended to the name of the field; undefined if it is valid. */
export function dateError(date: unknown): string | undefined {
  if (typeof date !== 'number' || !Number.isInteger(date) || date < 0 || date > DATE_MS_MAX)
    return 'must be a date, as a whole number of milliseconds since 1970';
  // As milliseconds, it would be in early 1970, and the key would vanish at once.
  const isSeconds = date >= 1e9 && date < 1e10;
  return isSeconds ? 'looks like seconds since 1970; multiply it by 1000' : undefined;
}

/** As microseconds, these are the years 2001 to 2096. As milliseconds, they begin in 33658. */
const MICROSECONDS = { min: 1e15, end: 4e15 };

function looksLikeMicroseconds(date: number): boolean {
  return date >= MICROSECONDS.min && date < MICROSECONDS.end;
}

/** Like `dateError`, for a date that a caller chooses. A stored date may fail this check. */
export function newDateError(date: unknown): string | undefined {
  return typeof date === 'number' && looksLikeMicroseconds(date)
    ? 'looks like microseconds since 1970; divide it by 1000'
    : dateError(date);
}

/**
 * The date with which a stored key can be written again. Dividing a date that was given in
 * microseconds could delete a key that exists, so the key stays until the year 33658 instead.
 */
export function toWritableDate(stored: number): number {
  return looksLikeMicroseconds(stored) ? MICROSECONDS.min - 1 : stored;
}

/** The order is part of the log's format: a new option goes to the end of its operation. */
export const WRITE_OPTIONS = {
  set: {
    ttlMs: { kind: 'ttl', feature: 'base', description: 'The time to live in milliseconds' },
    lease: {
      kind: 'lease',
      feature: 'leases',
      description: 'The id of a lease. The key is deleted when the lease ends',
    },
    keepTtl: {
      kind: 'flag',
      feature: 'keepTtl',
      description:
        'Keep the expiry and the lease of the key; ttlMs, expiresAt and lease then apply only if it has none',
    },
    ifRevision,
    ifAbsent: { kind: 'flag', feature: 'base', description: 'Only if the key does not exist' },
    ifExists,
    expiresAt,
    pauseTtl,
  },
  delete: { ifRevision, ifExists },
  increment: {
    min: { kind: 'integer', feature: 'increment', description: 'The minimum allowed result' },
    max: { kind: 'integer', feature: 'increment', description: 'The maximum allowed result' },
    ttlMs: {
      kind: 'ttl',
      feature: 'increment',
      description: 'The time to live in milliseconds, if the key has none yet',
    },
    expiresAt,
  },
  expire: {
    ttlMs: {
      kind: 'ttl',
      feature: 'expire',
      description: 'Milliseconds until the key expires, or null to remove the expiry',
    },
    expiresAt,
    pauseTtl,
  },
} as const satisfies Record<string, Record<string, OptionSpec>>;

export type WriteName = keyof typeof WRITE_OPTIONS;

type Specs<Name extends WriteName> = (typeof WRITE_OPTIONS)[Name];

/** The options of a write, each with the type that `Types` has for its kind. */
export type MapOptions<Name extends WriteName, Types extends Record<OptionKind, unknown>> = {
  readonly [Option in keyof Specs<Name>]: Specs<Name>[Option] extends {
    readonly kind: infer Kind extends OptionKind;
  }
    ? Types[Kind]
    : never;
};

export type WireOptions<Name extends WriteName> = Partial<MapOptions<Name, WireTypes>>;

const LISTS = new Map(
  Object.entries(WRITE_OPTIONS).map(([name, specs]) => [name, Object.entries<OptionSpec>(specs)]),
);

export function listOptions(name: WriteName): readonly (readonly [name: string, spec: OptionSpec])[] {
  return LISTS.get(name) ?? [];
}
