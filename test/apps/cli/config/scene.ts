/** A node in memory with an administrator, for the commands of `kv` for configuration. */

import { createHash } from 'node:crypto';
import type { ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import type { Caller } from '../../../../apps/cli/config/listing.js';
import { valueCodec, type Value } from '../../../../apps/cli/value.js';
import { MIB, startNode } from '../../../server/http/harness.js';

export const TOKEN = 'the-token-of-the-administrator';

export async function startScene(t: ExecutionContext) {
  const sha256 = createHash('sha256').update(TOKEN).digest('hex');
  const node = await startNode(t, {
    auth: { clients: [{ name: 'root', sha256, rights: 'admin' }] },
    valueBytes: MIB,
  });
  node.service.leaderHint = undefined;
  node.service.membersIndex = () => undefined;
  const client = new KVClient({
    endpoints: node.url,
    auth: { token: TOKEN },
    codec: valueCodec,
    timeoutMs: 60_000,
  });
  t.teardown(() => client.close());
  const caller: Caller = { client, signal: new AbortController().signal };
  return {
    node,
    client,
    caller,
    /** Sets keys, or deletes those with null, and resolves with the revision. */
    write: async (...steps: Record<string, Value | null>[]): Promise<number> => {
      const then = steps
        .flatMap((step) => Object.entries(step))
        .map(([key, value]) =>
          value === null ? ({ op: 'delete', key } as const) : ({ op: 'set', key, value } as const),
        );
      return Number((await client.transaction({ then })).revision);
    },
    read: async (prefix: string): Promise<Record<string, Value>> => {
      const values: Record<string, Value> = {};
      for await (const { key, value } of client.list({ prefix })) values[key] = value;
      return values;
    },
    compact: async () => client.compact((await client.set('other', '')).revision),
    /** Resolves with the token of a user who may write all keys but those with this prefix. */
    deny: async (prefix: string): Promise<string> => {
      await client.auth.setRole('editor', {
        rules: [
          { prefix: '', right: 'write' },
          { prefix, right: 'deny' },
        ],
      });
      await client.auth.setUser('ann', { roles: ['editor'] });
      return (await client.auth.createToken('ann')).token;
    },
  };
}

export type Scene = Awaited<ReturnType<typeof startScene>>;
