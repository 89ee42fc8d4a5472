/** The answers about users, roles and quotas; see `api/types/auth.ts` and `whoami.ts` beside it. */

import { z } from 'zod';
import { rangeRuleSchema, ruleSchema } from '../../../access/records.js';
import { text, uint } from './common.js';

const tokenId = text.describe('The id used to revoke the token');

const user = z.strictObject({
  name: text.describe('The name of the user'),
  roles: z.array(text).describe("The user's roles"),
  tokens: z
    .array(
      z.strictObject({
        id: tokenId,
        created: z.iso.datetime().describe('When it was created, in RFC 3339'),
        label: text.describe("The token's label, if any").optional(),
      }),
    )
    .describe("The user's tokens, without their secrets"),
  hasPassword: z.boolean().describe('Whether the user has an etcd password'),
  requestsPerSecond: z
    .number()
    .describe("The user's override for `limits.requestsPerSecond`, if any")
    .optional(),
  operationsPerSecond: z
    .number()
    .describe("The user's override for `limits.operationsPerSecond`, if any")
    .optional(),
  bytesPerSecond: z.number().describe("The user's override for `limits.bytesPerSecond`, if any").optional(),
});

const role = z.strictObject({
  name: text.describe('The name of the role'),
  rules: z.array(ruleSchema).describe("The role's rights by prefix. The longest matching prefix wins"),
  ranges: z
    .array(rangeRuleSchema)
    .describe('Rights to single keys and ranges, granted through the etcd API')
    .optional(),
});

const quota = z.strictObject({
  prefix: text.describe('The prefix that the quota covers'),
  keysMax: uint.describe('The maximum number of keys under the prefix; absent if unlimited').optional(),
  bytesMax: uint
    .describe('The maximum total size of those keys and values, in bytes; absent if unlimited')
    .optional(),
  keys: uint.describe('The current number of keys under the prefix'),
  bytes: uint.describe('The size of those keys and their values'),
});

const keyRanges = z.array(
  z.strictObject({
    start: text.describe('The first key of the range; absent if unbounded').optional(),
    end: text.describe('The end of the range, exclusive; absent if unbounded').optional(),
  }),
);

export const authAnswers = {
  AuthAnswer: z.strictObject({
    required: z
      .boolean()
      .describe('Whether every node requires credentials, regardless of its configuration'),
    users: z.array(user).describe('The users'),
    roles: z.array(role).describe('The roles'),
  }),
  TokenAnswer: z.strictObject({
    id: tokenId,
    token: text.describe('The secret, for `Authorization: Bearer <token>`. It is returned only once'),
  }),
  QuotasAnswer: z.strictObject({ quotas: z.array(quota).describe('The quotas and their usage') }),
  WhoamiAnswer: z.strictObject({
    name: text
      .nullable()
      .describe('The user, or the name of a configured token; null if the node requires no credentials'),
    protected: z
      .literal(true)
      .optional()
      .describe("Present if the client is served only because it is on the node's machine"),
    admin: z.boolean().describe('Whether the client can change members, users and quotas, and take backups'),
    read: keyRanges.describe('The key ranges that the client can read, in order'),
    write: keyRanges.describe('The key ranges that the client can write, in order'),
  }),
};
