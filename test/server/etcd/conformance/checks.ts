/**
 * Details of the API that clients rely on. The checks share one server, here a node, and in
 * `test/release/etcd-conformance.test.ts` etcd. The first needs a new store; the others write what
 * they read.
 */

import { Client, credentials } from '@grpc/grpc-js';
import type { ExecutionContext } from 'ava';
import { decode, encode } from '../../../../api/etcd/codec.js';
import type { Received } from '../../../../api/etcd/messages.js';

/** The JSON gateway of a server. Bodies are text, since no number holds the integers in them. */
export class Gateway {
  readonly address: string;

  constructor(address: string) {
    this.address = address;
  }

  send(path: string, body: string, headers = {}): Promise<Response> {
    return fetch(`http://${this.address}/v3/${path}`, { method: 'POST', body, headers });
  }

  /** The answer, with its HTTP status as a further field. */
  async post(path: string, body: string, headers = {}): Promise<Record<string, unknown>> {
    const response = await this.send(path, body, headers);
    return { ...((await response.json()) as object), status: response.status };
  }

  /** The first responses of a stream. */
  async stream(path: string, body: string, count: number): Promise<readonly unknown[]> {
    let text = '';
    for await (const chunk of (await this.send(path, body)).body!.pipeThrough(new TextDecoderStream())) {
      text += chunk;
      if (text.split('\n').length > count) break;
    }
    return text.split('\n', count).map((line) => (JSON.parse(line) as { result: unknown }).result);
  }

  /** The samples of `/metrics`, by name and labels. */
  async metrics(): Promise<ReadonlyMap<string, number>> {
    const text = await (await fetch(`http://${this.address}/metrics`)).text();
    return new Map([...text.matchAll(/^(\w.*) (\S+)$/gm)].map(([, name, value]) => [name!, Number(value)]));
  }
}

type Check = (t: ExecutionContext, gateway: Gateway) => Promise<void>;

const OK = { status: 200 };
const [A, B] = [btoa('a'), btoa('b')];

export const CHECKS: Readonly<Record<string, Check>> = {
  async 'a new store is read at the revision that it reports, also after its first write'(t, gateway) {
    const isEmpty = { ...OK, count: undefined };
    const [one, all] = [`{"key":"${A}","revision":1}`, '{"key":"AA==","range_end":"AA==","revision":1}'];
    const header = { revision: '1' };
    for (const range of [one, all]) {
      t.like(await gateway.post('kv/range', range), { ...isEmpty, header });
      t.like(await gateway.post('kv/txn', `{"success":[{"request_range":${range}}]}`), {
        responses: [{ response_range: { header, count: undefined } }],
      });
    }
    t.like(await gateway.post('kv/range', `{"key":"${A}","revision":2}`), { code: 11 });
    t.like(await gateway.post('kv/compaction', '{"revision":1}'), OK);
    await gateway.post('kv/put', `{"key":"${A}"}`);
    for (const range of [one, all]) t.like(await gateway.post('kv/range', range), isEmpty);
    t.like(await gateway.stream('watch', `{"create_request":{"key":"${A}","start_revision":2}}`, 2), [
      { created: true },
      { events: [{ kv: { key: A } }] },
    ]);
  },

  async 'integers of 64 bits stay exact as JSON numbers'(t, gateway) {
    const ID = '7587869753155676165';
    t.like(await gateway.post('lease/grant', `{"ID":${ID},"TTL":600}`), { ID });
    t.like(await gateway.post('kv/put', `{"key":"${B}","lease":${ID}}`), OK);
    t.like(await gateway.post('kv/txn', `{"compare":[{"key":"${B}","target":"LEASE","lease":${ID}}]}`), {
      succeeded: true,
    });
    t.like(await gateway.stream('lease/keepalive', '{"ID":7.587869753155676165e18}', 1), [
      { ID, TTL: '600' },
    ]);
    const requests = `{"create_request":{"key":"${B}","watch_id":${ID}}}{"cancel_request":{"watch_id":"${ID}"}}`;
    t.like(await gateway.stream('watch', requests, 2), [
      { watch_id: ID, created: true },
      { watch_id: ID, canceled: true },
    ]);
    const range = `{"key":"${B}","max_mod_revision":9223372036854775807}`;
    t.like(await gateway.post('kv/range', range), { kvs: [{ lease: ID }] });
    t.like(await gateway.post('cluster/member/remove', '{"ID":18446744073709551615}'), { status: 404 });
  },

  async 'JSON is accepted in every spelling of the mapping of Protocol Buffers'(t, gateway) {
    await gateway.post('kv/put', `{"key":"${A}"}`);
    const range = (field: string, rest = '') => gateway.post('kv/range', `{"key":"${A}",${field}}${rest}`);
    const found = { ...OK, count: '1' };
    for (const limit of ['1.0', '1e1', '"1e1"', '"10.0"', '100E-2', '0.0e5'])
      t.like(await range(`"limit":${limit}`), found, limit);
    for (const limit of ['1.5', '"1e-1"', '""', '"0x10"', '9223372036854775808', '1e999999999'])
      t.like(await range(`"limit":${limit}`), { status: 400, code: 3 }, limit);
    t.like(await range('"sort_order":"OF_A_LATER_VERSION"'), found);
    t.like(await range('"range_end":"YWFh\\r\\nYWFh\\r\\n"'), found);
    t.like(await range('"limit":1', '\n{}'), found);
    t.like(await range('"range_end":"Y"'), { status: 400 });
    t.like(await range(`"range_end":"${B}","rangeEnd":"${B}"`), { status: 400 });
    t.like(await gateway.post('maintenance/status', ' \n'), OK);
  },

  async 'errors as JSON have the statuses of the gateway of etcd'(t, gateway) {
    await gateway.post('lease/grant', '{"ID":1,"TTL":600}');
    t.like(await gateway.post('lease/grant', '{"ID":1,"TTL":600}'), { status: 400, code: 9 });
    t.like(await gateway.post('kv/none', '{}'), { status: 404, code: 5, message: 'Not Found' });
    const response = await fetch(`http://${gateway.address}/v3/kv/range`);
    t.like([response.status, await response.json()], [501, { code: 12, message: 'Method Not Allowed' }]);
    // The lease 1 holds the lock, so the second call waits.
    await gateway.post('lease/grant', '{"ID":2,"TTL":600}');
    const lock = (lease: number, headers = {}) =>
      gateway.post('lock/lock', `{"name":"${btoa('lock')}","lease":${lease}}`, headers);
    t.like(await lock(1), OK);
    t.like(await lock(2, { 'Grpc-Timeout': '1n' }), { status: 504, code: 4 });
  },

  async 'an empty value is an absent field, which Go reads as nil'(t, gateway) {
    await gateway.post('kv/put', `{"key":"${A}"}`);
    const { address } = gateway;
    const client = new Client(address, credentials.createInsecure(), { 'grpc.enable_http_proxy': 0 });
    t.teardown(() => client.close());
    const request = Buffer.from(encode('RangeRequest', { key: Buffer.from('a') }));
    const same = (bytes: Buffer): Buffer => bytes;
    const bytes = await new Promise<Buffer>((resolve, reject) => {
      client.makeUnaryRequest('/etcdserverpb.KV/Range', same, same, request, (error, response) =>
        error === null ? resolve(response!) : reject(error),
      );
    });
    const { kvs } = decode('RangeResponse', bytes) as Received<'RangeResponse'>;
    t.deepEqual(
      kvs.map((kv) => Object.hasOwn(kv, 'value')),
      [false],
    );
  },

  async 'a set-up script may grant permissions to the role root, and remove it again'(t, gateway) {
    for (const [path, body] of [
      ['role/add', '{"name":"root"}'],
      ['role/grant', `{"name":"root","perm":{"permType":"READWRITE","key":"${A}"}}`],
      ['role/grant', `{"name":"root","perm":{"permType":"WRITE","key":"${B}"}}`],
      ['role/revoke', `{"role":"root","key":"${A}"}`],
      ['user/add', '{"name":"root","options":{"no_password":true}}'],
      ['user/grant', '{"user":"root","role":"root"}'],
      ['role/delete', '{"role":"root"}'],
    ] as const)
      t.like(await gateway.post(`auth/${path}`, body), OK, path);
    t.like(await gateway.post('auth/user/get', '{"name":"root"}'), { ...OK, roles: undefined });
  },

  async 'the metrics count keys, leases and watches, and name the server'(t, gateway) {
    // A watch with one event, for the counter of events.
    const written = (await gateway.post('kv/put', `{"key":"${A}"}`))['header'] as { revision: string };
    await gateway.stream(
      'watch',
      `{"create_request":{"key":"${A}","start_revision":${written.revision}}}`,
      2,
    );
    const before = await gateway.metrics();
    const puts = ['m1', 'm2', 'm3'].map((key) => `{"request_put":{"key":"${btoa(key)}","value":"${A}"}}`);
    await gateway.post('kv/txn', `{"success":[${puts.join()}]}`);
    for (const key of ['m1', 'm2']) await gateway.post('kv/deleterange', `{"key":"${btoa(key)}"}`);
    await gateway.post('lease/grant', '{"ID":3,"TTL":600}');
    await gateway.post('lease/revoke', '{"ID":3}');
    const watch = await gateway.send('watch', `{"create_request":{"key":"${A}"}}`);
    t.teardown(() => watch.body!.cancel());
    const { header, version } = await gateway.post('maintenance/status', '{}');
    const { member_id: member, revision } = header as Record<string, string>;
    const after = await gateway.metrics();
    for (const [name, growth] of Object.entries({
      etcd_mvcc_put_total: 3,
      etcd_mvcc_delete_total: 2,
      etcd_debugging_mvcc_total_put_size_in_bytes: 9,
      etcd_debugging_lease_granted_total: 1,
      etcd_debugging_lease_revoked_total: 1,
    }))
      t.is(after.get(name)! - before.get(name)!, growth, name);
    for (const [name, value] of Object.entries({
      [`etcd_server_version{server_version="${String(version)}"}`]: 1,
      [`etcd_server_id{server_id="${BigInt(member!).toString(16)}"}`]: 1,
      etcd_server_is_learner: 0,
      etcd_debugging_mvcc_current_revision: Number(revision),
      etcd_debugging_mvcc_slow_watcher_total: 0,
    }))
      t.is(after.get(name), value, name);
    for (const name of ['watcher', 'watch_stream', 'events'])
      t.true(after.get(`etcd_debugging_mvcc_${name}_total`)! > 0, name);
  },
};
