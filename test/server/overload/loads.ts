/** Loads that make a node hold memory or spend time: those of RFC 9113 §10.5, and their like. */

import { PREFIX_BYTES, encodePrefix } from '../../../server/etcd/protocol/frames.js';
import { FLAG, TYPE } from '../../../server/etcd/protocol/http2/fast/frames.js';
import { encodeFieldBlock } from '../../../server/etcd/protocol/http2/fast/hpack/encoder.js';
import { RPC_PROTOCOL } from '../../../server/rpc/connection/upgrade.js';
import { cancel, frameOf, headers, settings, windowUpdate } from '../etcd/transport/frame-client.js';
import { framed } from '../etcd/transport/serve.js';
import {
  NEWEST_FIELD,
  NO_WINDOW,
  callBlock,
  calls,
  dataFrames,
  indexedField,
  repeat,
  streams,
  type Flood,
} from './flood.js';

const MIB = 1024 * 1024;
/** The keys that a node must have, with the sizes of their values. */
export const VALUES = { large: 1_000_000, medium: 60_000 };
export const READER_TOKEN = 'the-token-of-a-reader';
export const PEER_SECRET = 'the-secret-of-the-nodes';
export const CONNECTIONS_MAX = 1000;

export interface Target {
  readonly etcd: string;
  readonly http: string;
  readonly raft: string;
  /** Multiplies every number of connections, calls or frames. */
  readonly scale: number;
}

export type Loads = Readonly<Record<string, (flood: Flood, target: Target) => Promise<unknown>>>;

const HEALTH_WATCH = 'grpc.health.v1.Health/Watch';
const RANGE = 'etcdserverpb.KV/Range';
const AS_READER = { token: READER_TOKEN };
const EMPTY = encodePrefix(0);
const READING = { isReading: true };

/** 32 requests of 8 MiB that lack their last bytes. */
function incompleteRequests(block: Buffer): Loads[string] {
  return (flood, { etcd, scale }) => {
    const part = Buffer.concat([encodePrefix(8 * MIB), Buffer.alloc(8 * MIB - PREFIX_BYTES)]);
    return flood.sendMany(
      32 * scale,
      etcd,
      [NO_WINDOW, headers(1, 0, block), dataFrames(1, part, false)],
      READING,
    );
  };
}

/** Each connection opens half as many as the one before. */
function manyCalls(block: Buffer): Loads[string] {
  return async (flood, { etcd, scale }) => {
    for (let at = 0; at < 18; at += 1) {
      const opening = streams((scale * 40_000) / 2 ** at, (id) => [headers(id, 0, block)]);
      await flood.sendAndPing(etcd, [NO_WINDOW, opening]);
    }
  };
}

function unreadAnswers(count: number, request: Buffer, method = RANGE): Loads[string] {
  return (flood, { etcd, scale }) =>
    flood.send(etcd, [NO_WINDOW, calls(count * scale, callBlock(method, AS_READER), request)], READING);
}

const rangeOf = (key: keyof typeof VALUES) => ({ key: Buffer.from(key) });

export const GRPC_LOADS: Loads = {
  'streams with a header of 15 kB'(flood, { etcd, scale }) {
    const block = callBlock(HEALTH_WATCH, { token: 'x'.repeat(15_000) });
    return flood.sendAndPing(etcd, [NO_WINDOW, calls(3000 * scale, block, EMPTY)]);
  },
  'unread refusals of an unknown method'(flood, { etcd, scale }) {
    const others = [Buffer.of(0x83, 0x86), encodeFieldBlock({ ':authority': 'a' })];
    const type = encodeFieldBlock({ 'content-type': 'application/grpc' });
    const block = (path: Buffer): Buffer => Buffer.concat([...others, path, type]);
    const [first, next] = [block(indexedField(':path', `/${'%'.repeat(4000)}`)), block(NEWEST_FIELD)];
    const all = streams(70_000 * scale, (id) => [headers(id, FLAG.END_STREAM, id === 1 ? first : next)]);
    return flood.send(etcd, [NO_WINDOW, all]);
  },
  'incomplete requests without credentials': incompleteRequests(callBlock('etcdserverpb.Maintenance/Status')),
  'incomplete requests of a reader': incompleteRequests(callBlock(RANGE, AS_READER)),
  'open calls without credentials': manyCalls(callBlock(HEALTH_WATCH)),
  'open calls of a reader': manyCalls(callBlock('etcdserverpb.Watch/Watch', AS_READER)),
  'unread answers of 1 MB': unreadAnswers(3000, framed('RangeRequest', rangeOf('large'))),
  'unread answers of 60 kB': unreadAnswers(30_000, framed('RangeRequest', rangeOf('medium'))),
  'unread lists': unreadAnswers(
    2000,
    framed('RangeRequest', { key: Buffer.from('l'), range_end: Buffer.from('n') }),
  ),
  'unread streams of lists': unreadAnswers(
    2000,
    framed('RangeRequest', { key: Buffer.from('l'), range_end: Buffer.from('n') }),
    'etcdserverpb.KV/RangeStream',
  ),
  'unread answers to transactions': unreadAnswers(
    2000,
    framed('TxnRequest', { success: [{ request_range: rangeOf('large') }] }),
    'etcdserverpb.KV/Txn',
  ),
  'unread answers to transactions on many connections'(flood, { etcd, scale }) {
    const success = Array.from({ length: 6 }, () => ({ request_range: rangeOf('large') }));
    const call = calls(1, callBlock('etcdserverpb.KV/Txn', AS_READER), framed('TxnRequest', { success }));
    return flood.sendMany(300 * scale, etcd, [NO_WINDOW, call]);
  },
  'unread events': unreadAnswers(
    1000,
    framed('WatchRequest', { create_request: { ...rangeOf('large'), start_revision: 1 } }),
    'etcdserverpb.Watch/Watch',
  ),
  'unread answers of two bytes'(flood, { etcd, scale }) {
    const all = calls(1000 * scale, callBlock(HEALTH_WATCH), repeat(3000, EMPTY));
    return flood.send(etcd, [NO_WINDOW, all], READING);
  },
  'guessed passwords'(flood, { etcd, scale }) {
    const guess = framed('AuthenticateRequest', { name: 'root', password: 'wrong' });
    const all = calls(1000 * scale, callBlock('etcdserverpb.Auth/Authenticate'), guess);
    return flood.send(etcd, [NO_WINDOW, all], READING);
  },
  'streams that are cancelled at once'(flood, { etcd, scale }) {
    const block = callBlock(HEALTH_WATCH);
    return flood.sendMany(4, etcd, [
      NO_WINDOW,
      streams(5000 * scale, (id) => [headers(id, 0, block), cancel(id)]),
    ]);
  },
  'pings, settings and frames without content'(flood, { etcd, scale }) {
    const useless = [
      frameOf(TYPE.PING, 0, 0, Buffer.alloc(8)),
      settings(),
      frameOf(TYPE.DATA, 0, 1),
      frameOf(TYPE.PRIORITY, 0, 3, Buffer.alloc(5)),
      windowUpdate(1, 1),
      frameOf(0xee, 0, 0),
    ];
    const start = [NO_WINDOW, headers(1, 0, callBlock(HEALTH_WATCH))];
    return Promise.all(useless.map((frame) => flood.send(etcd, [...start, repeat(200_000 * scale, frame)])));
  },
  'field blocks without an end'(flood, { etcd, scale }) {
    const rest = repeat(6000, frameOf(TYPE.CONTINUATION, 0, 1, Buffer.of(0x83)));
    return flood.sendMany(100 * scale, etcd, [NO_WINDOW, frameOf(TYPE.HEADERS, 0, 1), rest]);
  },
  'idle connections of HTTP/2': (flood, { etcd, scale }) =>
    flood.sendMany(1.1 * CONNECTIONS_MAX * scale, etcd, [NO_WINDOW]),
};

function request(line: string, token?: string, body = '', length = body.length): Buffer {
  const credentials = token === undefined ? '' : `Authorization: Bearer ${token}\r\n`;
  return Buffer.from(
    `${line} HTTP/1.1\r\nHost: 127.0.0.1\r\n${credentials}Content-Length: ${length}\r\n\r\n${body}`,
  );
}

const GET_LARGE = request('GET /get?key=large', READER_TOKEN);

export const HTTP_LOADS: Loads = {
  async 'incomplete headers on every port'(flood, { etcd, http, raft, scale }) {
    const head = Buffer.from(`GET /livez HTTP/1.1\r\n${'ab: cd\r\n'.repeat(250)}`);
    for (const port of [raft, etcd, http]) await flood.sendMany(1.1 * CONNECTIONS_MAX * scale, port, [head]);
  },
  'pipelined requests without credentials': (flood, { http, scale }) =>
    flood.sendMany(30 * scale, http, [repeat(1000, request('GET /openapi.json'))]),
  'incomplete bodies of a reader'(flood, { http, etcd, scale }) {
    const parts = (path: string) => [
      request(`POST ${path}`, READER_TOKEN, '', 8 * MIB),
      Buffer.alloc(7 * MIB),
    ];
    return Promise.all([
      flood.sendMany(40 * scale, http, parts('/pipeline')),
      flood.sendMany(40 * scale, etcd, parts('/v3/kv/range')),
    ]);
  },
  'unread answers to pipelined reads': (flood, { http, scale }) =>
    flood.sendMany(60 * scale, http, [repeat(50, GET_LARGE)]),
  'unread server-sent events': (flood, { http, scale }) =>
    flood.sendMany(200 * scale, http, [request('GET /watch?key=large&fromRevision=1', READER_TOKEN)]),
  'unread answers of the JSON gateway'(flood, { etcd, scale }) {
    const range = { request_range: { key: btoa('large') } };
    const read = JSON.stringify({ success: Array.from({ length: 6 }, () => range) });
    return flood.sendMany(100 * scale, etcd, [request('POST /v3/kv/txn', READER_TOKEN, read)]);
  },
  'incomplete frames between nodes'(flood, { raft, scale }) {
    const upgrade = `\r\nConnection: Upgrade\r\nUpgrade: ${RPC_PROTOCOL}\r\nHost`;
    const head = Buffer.from(request('GET /rpc', PEER_SECRET).toString().replace('\r\nHost', upgrade));
    const frame = Buffer.alloc(32 * MIB);
    frame.writeUInt32BE(100 * MIB, 8);
    return flood.sendMany(40 * scale, raft, [head, frame], READING);
  },
};
