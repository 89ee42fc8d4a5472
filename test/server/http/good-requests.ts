export interface RequestParts {
  path: string;
  query: Record<string, string>;
  headers: Record<string, string>;
  body: unknown;
}

const op = { op: 'set', key: 'b', value: 'v' };
/** The query and body of a valid request, for the routes that need one. */
export const VALID_PARTS: Record<string, Partial<RequestParts>> = {
  'get /get': { query: { key: 'a', verbose: 'true' } },
  'post /set': { body: { key: 'a', value: 'w', ttlMs: 1000 } },
  'post /increment': { body: { key: 'n', by: -2, min: -5, max: 5, ttlMs: 1000 } },
  'delete /delete': { query: { key: 'a' } },
  'get /kv/{key}': { query: { consistency: 'stale' } },
  'post /cluster/members': { body: { id: 'n9', raft: 'h:1', rpc: 'h:2', http: 'h:3' } },
  'patch /cluster/members/{id}': { body: { raft: 'h:9' } },
  'post /cluster/transfer': { body: { to: 'n2' } },
  'post /leases': { body: { ttlMs: 1000 } },
  'put /kv/{key}': { body: { value: 'w' } },
  'post /kv/{key}': { body: { valueBase64: '/w==' } },
  'get /kv/get': { query: { key: 'a' } },
  'put /kv/put': { body: { key: 'a', value: 'w' } },
  'post /kv/del': { body: { key: 'a' } },
  'get /kv': { query: { prefix: 'a', limit: '10', reverse: 'true' } },
  'delete /kv': { query: { prefix: 'a' } },
  'post /txn': { body: { checks: [{ key: 'none', revision: null }], ops: [op, { op: 'get', key: 'a' }] } },
  'post /pipeline': { body: { ops: [op, { op: 'get', key: 'none' }, { op: 'delete', key: 'a' }] } },
  'patch /auth': { body: { required: false } },
  'put /auth/users/{name}': { body: { roles: ['admin'], requestsPerSecond: 100 } },
  'put /auth/quotas': { body: { prefix: 'a/', keysMax: 10 } },
  'put /auth/roles/{name}': { body: { rules: [{ prefix: 'a', right: 'read' }] } },
  'get /history': { query: { key: 'a' } },
  'post /compact': { query: { revision: '1' } },
  'get /watch': { query: { prefix: '' } },
  'get /cluster/log': { query: { limit: '3' } },
  'get /readyz': { query: { verbose: '' } },
};
