/**
 * `codecs.schema`. A write stores the schema's output as JSON. Reads pass that JSON through the
 * schema again, so a write is refused unless they get the same output.
 */

import type { Codec } from '../codec-types.js';
import { invalidArgument, messageOf } from '../errors.js';
import { withParser } from '../json.js';
import { describeAt, fingerprint, listDifferences, toComparable } from './compare.js';
import type { ReadNumbers } from './exact-numbers.js';
import { type Dropped, findDropped } from './find-dropped.js';
import { type StandardSchema, validate } from './validate.js';
import { createWriteBackCodec } from './write-back.js';

/** Where a Standard Schema may declare the type of its input. */
export interface SchemaInput<I> {
  readonly '~standard': { readonly version: 1; readonly types?: { readonly input: I } | object | undefined };
}

const ROUND_TRIP_REMEDY =
  'make the schema accept its own stored output, as z.coerce.date() does, or use a codec whose encode undoes the transform';

const LOSS_REMEDY =
  'to keep it, use a loose schema that accepts it, such as z.looseObject; to drop it, pass { allowLoss: true } after the schema';

const OTHER_REMEDIES =
  'or replace the whole value with set and keepTtl: true; if the schema recomputes the field, declare it in its input with a narrow type, such as a boolean, number or enum; if it migrates the value, pass { allowLoss: true } after the schema';

/** Each continues "the schema drops the stored value". */
const DROP_MESSAGES: Readonly<Record<Dropped['kind'], string>> = {
  missing: `; ${LOSS_REMEDY}`,
  fallback: ` and returns a fallback; make the schema accept the stored value, ${OTHER_REMEDIES}`,
  null: ` and returns a fallback; make the schema keep the stored null, as .nullable() does, ${OTHER_REMEDIES}`,
};

/** Options of a codec with a schema. */
export interface SchemaOptions {
  /**
   * Lets `update` and `transact` write back a value without the stored fields and list items that
   * the schema drops, and with its fallbacks, as a migration does. Default: false.
   */
  allowLoss?: boolean | undefined;
}

/** How values are stored. */
interface Format {
  readonly stringify: (value: unknown) => string;
  readonly parse: (text: string) => unknown;
  readonly createNumbers?: () => ReadNumbers;
}

const utf8 = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

export function createSchemaCodec<V>(
  schema: StandardSchema<V>,
  { stringify, parse, createNumbers }: Format,
  { allowLoss = false, ...others }: SchemaOptions = {},
): Codec<V, unknown> {
  if ((schema as Partial<typeof schema> | undefined)?.['~standard']?.version !== 1)
    throw invalidArgument('schema', 'schema must be a Standard Schema, such as a zod or valibot schema');
  if (typeof allowLoss !== 'boolean' || Object.keys(others).length > 0)
    throw invalidArgument('options', 'the only option of a schema is allowLoss, which must be true or false');
  // The schema sees what readers will get: in JSON, for example, a `Date` has become a string.
  const read = (text: string): V => validate(schema, parse(text));
  /** Throws unless readers would get `output` from the text. */
  const encodeOutput = (output: V): string => {
    try {
      const text = stringify(output);
      const again = read(text);
      if (fingerprint(again) === fingerprint(output)) return text;
      const [path = []] = listDifferences(toComparable(again), toComparable(output));
      throw new Error(describeAt(path, 'the schema changes it again'));
    } catch (cause) {
      throw new Error(`the value wouldn't read back the same (${messageOf(cause)}); ${ROUND_TRIP_REMEDY}`, {
        cause,
      });
    }
  };
  const encode = (value: unknown): string => {
    const text = stringify(value);
    const output = validate(schema, parse(text), value);
    // The caller's order of fields is kept, because a compare of values depends on it.
    return fingerprint(output) === fingerprint(parse(text)) ? text : encodeOutput(output);
  };
  const check = (stored: string): void => {
    // A one-way transform would be applied to the value a second time.
    encodeOutput(read(stored));
    const dropped = allowLoss
      ? undefined
      : findDropped(() => parse(stored), validate.bind(undefined, schema));
    if (dropped === undefined) return;
    const { path, kind } = dropped;
    const what = path.length === 0 ? 'value' : `field ${JSON.stringify(path.join('.'))}`;
    throw new Error(`the schema drops the stored ${what}${DROP_MESSAGES[kind]}`);
  };
  const schemaCheck = { schema: allowLoss ? undefined : schema, check };
  return {
    decode: (bytes) => read(utf8.decode(bytes)),
    encode: withParser(encode, parse),
    forUpdate() {
      // It wraps `this`, since a copy of the codec may have methods of its own.
      return createWriteBackCodec(this, schemaCheck, createNumbers?.());
    },
  };
}
