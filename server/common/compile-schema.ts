/** Compiles schemas at their first use, so that a start doesn't pay for those it never needs. */

import { z } from 'zod';

const compiled = new WeakMap<z.ZodType, z.ZodType>();

/** The result accepts and refuses the same input, with the same errors. */
export function compileSchema<Schema extends z.ZodType>(schema: Schema): Schema {
  let known = compiled.get(schema);
  if (known === undefined) {
    known = z.compile(schema);
    compiled.set(schema, known);
  }
  return known as Schema;
}
