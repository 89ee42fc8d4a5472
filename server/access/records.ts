/** Users, roles and settings as they are stored in the state: JSON with strict schemas. */

import { z } from 'zod';
import { NAME_PATTERN } from '../../api/limits.js';
import type { UserChange } from '../../api/types.js';
import type { AuthKind } from '../../state-machine/kv/commands/auth.js';

export const nameSchema = z.string().regex(NAME_PATTERN, {
  error: 'must be 1 to 64 letters, digits, ".", "_", "@" and "-", starting with a letter or digit',
});
/** The most rules per role, and the most roles and tokens per user. */
export const ENTRIES_MAX = 100;

export const ruleSchema = z.strictObject({
  prefix: z
    .string({ error: 'must be a string; an empty one matches every key' })
    .max(1024)
    .describe('What the keys begin with; an empty prefix matches every key'),
  right: z
    .enum(['read', 'write', 'deny'], { error: 'must be read, write or deny' })
    .describe('`write` includes `read`; `deny` allows neither'),
});
const rangeRight = z.enum(['read', 'write']).describe('`write` includes `read`');
export const rangeRuleSchema = z.union([
  z.strictObject({ key: z.string().describe('The key, if the rule is for a single one'), right: rangeRight }),
  z.strictObject({
    start: z.string().describe('The first key, if the rule is for a range'),
    end: z.string().describe('The end of the range, exclusive; absent if it has none').optional(),
    right: rangeRight,
  }),
]);
const digest = z.string().regex(/^[0-9a-f]{64}$/);
const hex = z.string().regex(/^(?:[0-9a-f]{2})+$/);

const tokenSchema = z.strictObject({
  id: z.string(),
  sha256: digest,
  createdMs: z.number(),
  /** From state format 6 on: older releases can't read a record that has one. */
  label: z.string().optional(),
});
const userSchema = z.strictObject({
  roles: z.array(nameSchema).max(ENTRIES_MAX),
  /** Only digests are stored. */
  tokens: z.array(tokenSchema).max(ENTRIES_MAX),
  /** See `password.ts`. */
  password: z.strictObject({ salt: hex, key: hex }).optional(),
  requestsPerSecond: z.number().positive().optional(),
  /** These two from state format 10 on: older releases can't read a record that has them. */
  operationsPerSecond: z.number().positive().optional(),
  bytesPerSecond: z.number().positive().optional(),
});
const roleSchema = z.strictObject({
  rules: z.array(ruleSchema).max(ENTRIES_MAX),
  /** From state format 5 on: older releases can't read a record that has them. */
  ranges: z.array(rangeRuleSchema).max(ENTRIES_MAX).optional(),
});
const settingSchema = z.strictObject({ value: z.boolean() });

const SCHEMAS = { user: userSchema, role: roleSchema, setting: settingSchema } as const;

export type UserRecord = z.infer<typeof userSchema>;
export type RoleRecord = z.infer<typeof roleSchema>;
export type RecordOf = { readonly [Kind in AuthKind]: z.infer<(typeof SCHEMAS)[Kind]> };

const LIMIT_NAMES = ['requestsPerSecond', 'operationsPerSecond', 'bytesPerSecond'] as const;
export type UserLimits = Partial<Record<(typeof LIMIT_NAMES)[number], number>>;

/** The limits that a user has of its own. */
export function pickLimits(record: UserRecord): UserLimits {
  return Object.fromEntries(
    LIMIT_NAMES.flatMap((name) => (record[name] === undefined ? [] : [[name, record[name]]])),
  );
}

/** The fields of a record for this change, in which null removes a limit. */
export function changeLimits(change: UserChange): Pick<UserRecord, keyof UserLimits> {
  return Object.fromEntries(
    LIMIT_NAMES.flatMap((name) => (change[name] === undefined ? [] : [[name, change[name] ?? undefined]])),
  );
}

export function isValidName(text: string): boolean {
  return nameSchema.safeParse(text).success;
}

export function encodeRecord(record: RecordOf[AuthKind]): Buffer {
  return Buffer.from(JSON.stringify(record));
}

/** Undefined if this release can't parse the record. */
export function readRecord<Kind extends AuthKind>(kind: Kind, bytes: Uint8Array): RecordOf[Kind] | undefined {
  try {
    const json: unknown = JSON.parse(Buffer.from(bytes).toString('utf8'));
    return SCHEMAS[kind].safeParse(json).data as RecordOf[Kind] | undefined;
  } catch {
    return undefined;
  }
}
