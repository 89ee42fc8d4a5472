/** The schemas of the options in `api/write-options.ts`. */

import { z } from 'zod';
import { listOptions, type MapOptions, type OptionKind, type WriteName } from '../../../api/write-options.js';
import { booleanField, expiryField, leaseField, optional, revisionField, ttlField } from './fields.js';

export const integerField = z.int({ error: 'must be a whole number within ±(2^53 - 1)' });

const KINDS = {
  flag: booleanField,
  integer: integerField,
  ttl: ttlField,
  date: expiryField,
  revision: revisionField,
  lease: leaseField,
} satisfies Record<OptionKind, z.ZodType>;

type Fields = { readonly [Kind in OptionKind]: z.ZodExactOptional<(typeof KINDS)[Kind]> };

export function optionFields<Name extends WriteName>(write: Name): MapOptions<Name, Fields> {
  const fields = listOptions(write).map(([name, { kind, description }]) => [
    name,
    optional(KINDS[kind].describe(description)),
  ]);
  return Object.fromEntries(fields) as MapOptions<Name, Fields>;
}
