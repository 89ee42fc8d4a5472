import test from 'ava';
import fc from 'fast-check';
import type { Entry } from '../../../raft/entry.js';
import type { Message, Request, Response } from '../../../raft/messages.js';
import { RpcError } from '../../../server/rpc/connection/errors.js';
import type { Envelope } from '../../../server/rpc/methods/identity.js';
import { createPeerTransport } from '../../../server/rpc/peer-transport.js';
import {
  decodeResponse,
  encodeRequest,
  fieldsOf,
  RAFT_METHODS,
} from '../../../server/rpc/methods/raft-wire.js';
import { CLUSTER_ID, ELECTION_TIMEOUT_MS, envelope, inboxOf, rosterOf, silent } from './fixtures.js';
import { longTest } from '../../support/size.js';

const from = { id: 'n2', incarnation: 'n2-disk' };
const to = { id: 'n1', incarnation: 'n1-disk' };
const wire: Envelope = { cluster: 'demo', clusterId: CLUSTER_ID, from, to };
const ends = { from: 'n2', to: 'n1' };
const head = { ...ends, term: 7 };

const entry = (index: number, term: number, text = ''): Entry => ({
  index,
  term,
  type: text === '' ? 'noop' : 'command',
  data: Buffer.from(text),
});

const REQUESTS: readonly Request[] = [
  { ...head, type: 'preVote', lastIndex: 5, lastTerm: 3 },
  { ...head, type: 'requestVote', lastIndex: 5, lastTerm: 3, transfer: true },
  { ...head, type: 'appendEntries', prevIndex: 0, prevTerm: 0, entries: [], commit: 0 },
  {
    ...head,
    type: 'appendEntries',
    prevIndex: 4,
    prevTerm: 3,
    entries: [entry(5, 3, 'a'), entry(6, 7), entry(7, 7, 'é€😀')],
    commit: Number.MAX_SAFE_INTEGER,
  },
  { ...head, type: 'heartbeat', commit: 4, round: 9 },
  {
    ...head,
    type: 'installSnapshot',
    snapshot: { index: 9, term: 3 },
    chunk: {
      snapshotId: '9-3-n1',
      bytesTotal: 9,
      offset: 4,
      data: Buffer.from('chunk'),
      checksum: 0xffff_ffff,
    },
  },
  { ...head, type: 'timeoutNow' },
];

interface Sent {
  readonly params: object;
  /** Undefined for what is posted. */
  readonly attached?: Buffer;
}

/** As it goes over a connection. */
function connected(request: Request): Required<Sent> {
  const { fields, attached } = encodeRequest(request);
  const params = JSON.parse(JSON.stringify({ ...wire, ...fields })) as object;
  return { params, attached: Buffer.concat(attached) };
}

/** As any client may post it: bytes are base64. */
function posted(request: Request): Sent {
  const { params } = connected(request);
  const base64 = (data: Uint8Array): string => Buffer.from(data).toString('base64');
  if (request.type === 'installSnapshot') return { params: { ...params, data: base64(request.chunk.data) } };
  if (request.type !== 'appendEntries') return { params };
  const entries = request.entries.map((one) => ({ ...one, data: base64(one.data) }));
  return { params: { ...params, entries } };
}

/** A node's methods, and what got through them. */
function receiver(): {
  call: (method: string, params: unknown, attached?: Buffer) => void;
  received: Message[];
} {
  const inbox = inboxOf();
  const transport = createPeerTransport({
    roster: rosterOf('n1'),
    inbox,
    addressesOf: () => [],
    electionTimeoutMs: ELECTION_TIMEOUT_MS,
    logger: silent,
    callTimeoutMs: 1,
  });
  return {
    received: inbox.received,
    call(method, params, attached) {
      const answer = transport.methods[method]?.(params, attached ? { attached } : {}) as Promise<unknown>;
      // Nobody answers here; that is not what is tested.
      answer.catch(() => undefined);
    },
  };
}

test('every request is decoded unchanged', (t) => {
  for (const request of REQUESTS) {
    const numbered = request.type === 'timeoutNow' ? request : { ...request, call: 1 };
    for (const { params, attached } of [connected(request), posted(request)]) {
      const { call, received } = receiver();
      call(RAFT_METHODS[request.type], params, attached);
      t.deepEqual(received, [numbered], request.type);
    }
  }
});

test('any bytes are decoded unchanged', (t) => {
  t.notThrows(() =>
    fc.assert(
      fc.property(fc.array(fc.uint8Array()), (payloads) => {
        const entries = payloads.map((data, i): Entry => ({ index: i + 1, term: 1, type: 'command', data }));
        const position = { prevIndex: 0, prevTerm: 0, commit: 0 };
        const request: Request = { ...head, type: 'appendEntries', ...position, entries };
        return [connected(request), posted(request)].every(({ params, attached }) => {
          const { call, received } = receiver();
          call(RAFT_METHODS.appendEntries, params, attached);
          const message = received[0];
          if (message?.type !== 'appendEntries' || message.entries.length !== payloads.length) return false;
          return message.entries.every(({ data }, i) => Buffer.compare(data, payloads[i] ?? data) === 0);
        });
      }),
      { numRuns: 50 },
    ),
  );
});

test('every response is decoded unchanged', (t) => {
  const responses: readonly [Request['type'], Response][] = [
    ['preVote', { ...head, type: 'preVoteResponse', granted: true }],
    ['requestVote', { ...head, type: 'requestVoteResponse', granted: false }],
    [
      'appendEntries',
      { ...head, type: 'appendEntriesResponse', success: false, index: 4, hintIndex: 3, hintTerm: 2 },
    ],
    [
      'appendEntries',
      {
        ...head,
        type: 'appendEntriesResponse',
        success: false,
        index: 4,
        hintIndex: 3,
        hintTerm: 2,
        lostEnd: true,
      },
    ],
    ['heartbeat', { ...head, type: 'heartbeatResponse', round: 12, needsSnapshot: 7 }],
    ['heartbeat', { ...head, type: 'heartbeatResponse', round: 12, needsSnapshot: 0, lostEnd: true }],
    [
      'installSnapshot',
      { ...head, type: 'installSnapshotResponse', snapshotId: 's', offset: 0, refusal: 'older', index: 0 },
    ],
    ['installSnapshot', { ...head, type: 'installSnapshotResponse', snapshotId: 's', offset: 3, index: 0 }],
    [
      'installSnapshot',
      { ...head, type: 'installSnapshotResponse', snapshotId: 's', offset: 0, stale: true, index: 0 },
    ],
  ];
  for (const [type, response] of responses) {
    const result: unknown = JSON.parse(JSON.stringify(fieldsOf({ ...response, call: 3 })));
    t.deepEqual(decodeResponse(type, result, ends), response);
  }
  t.is(decodeResponse('timeoutNow', {}, ends), undefined);
});

test('an invalid result is rejected', (t) => {
  for (const result of [
    null,
    {},
    { term: 1 },
    { term: -1, granted: true },
    { term: 2 ** 53, granted: true },
  ]) {
    t.throws(() => decodeResponse('preVote', result, ends));
  }
  t.throws(() => decodeResponse('heartbeat', { term: 1, round: 1, needsSnapshot: 0, extra: 1 }, ends), {
    message: /extra/,
  });
});

function refusal(
  method: string,
  params: unknown,
  attached?: Buffer,
): { error: RpcError | undefined; received: Message[] } {
  const { call, received } = receiver();
  try {
    call(method, params, attached);
  } catch (error) {
    if (error instanceof RpcError) return { error, received };
    throw error;
  }
  return { error: undefined, received };
}

longTest('invalid terms, indexes and rounds are refused by name, and reach nothing', (t) => {
  for (const request of REQUESTS) {
    const { params: good } = posted(request);
    for (const [field, value] of Object.entries(good)) {
      if (typeof value !== 'number') continue;
      for (const bad of [2 ** 53, -1, 1.5, '1', null, true, [1], Number.NaN, undefined]) {
        const { error, received } = refusal(RAFT_METHODS[request.type], { ...good, [field]: bad });
        t.is(error?.code, -32602, `${request.type}.${field} = ${String(bad)}`);
        t.deepEqual(error?.data, { field });
        t.deepEqual(received, []);
      }
    }
  }
});

test('missing, unknown and wrong fields are refused by name, and reach nothing', (t) => {
  const vote = { ...envelope(), term: 1, lastIndex: 1, lastTerm: 1 };
  const append = { ...envelope(), term: 3, prevIndex: 4, prevTerm: 2, commit: 0 };
  const good = { index: 5, term: 3, type: 'command', data: 'YQ==' };
  const cases: readonly [string, unknown, string][] = [
    ['raft.requestVote', vote, 'transfer'],
    ['raft.requestVote', { ...vote, transfer: 'yes' }, 'transfer'],
    ['raft.preVote', { ...vote, extra: 1 }, 'extra'],
    ['raft.preVote', JSON.parse(JSON.stringify({ ...vote }).replace('{', '{"__proto__":{},')), '__proto__'],
    ['raft.appendEntries', { ...append, entries: {} }, 'entries'],
    ['raft.appendEntries', { ...append, entries: [null] }, 'entries.0'],
    ['raft.appendEntries', { ...append, entries: [{ ...good, type: 'other' }] }, 'entries.0.type'],
    ['raft.appendEntries', { ...append, entries: [{ ...good, index: 6 }] }, 'entries.0.index'],
    ['raft.appendEntries', { ...append, entries: [good, { ...good, index: 7 }] }, 'entries.1.index'],
    ['raft.appendEntries', { ...append, entries: [{ ...good, term: 4 }] }, 'entries.0.term'],
    ['raft.appendEntries', { ...append, entries: [{ ...good, term: 1 }] }, 'entries.0.term'],
    ['raft.appendEntries', { ...append, entries: [good, { ...good, index: 6, term: 2 }] }, 'entries.1.term'],
    ['raft.appendEntries', { ...append, entries: [{ ...good, data: 'YQ=' }] }, 'entries.0.data'],
    ['raft.appendEntries', { ...append, entries: [{ ...good, data: 'Y!==' }] }, 'entries.0.data'],
    ['raft.appendEntries', { ...append, entries: [{ ...good, more: 1 }] }, 'entries.0.more'],
    ['raft.appendEntries', { ...append, entries: [{ ...good, type: 'configuration' }] }, 'entries.0.data'],
    ['raft.appendEntries', { ...append, prevTerm: 4, entries: [] }, 'prevTerm'],
    [
      'raft.appendEntries',
      { ...append, prevIndex: Number.MAX_SAFE_INTEGER, entries: [{ ...good, index: 2 ** 53 }] },
      'entries.0.index',
    ],
  ];
  for (const [method, params, field] of cases) {
    const { error, received } = refusal(method, params);
    t.is(error?.code, -32602, field);
    t.deepEqual(error?.data, { field });
    t.true(error?.message.includes(field));
    t.deepEqual(received, []);
  }
});

test('inconsistent attached bytes are refused by name, and the whole message is dropped', (t) => {
  const append = { ...envelope(), term: 3, prevIndex: 4, prevTerm: 2, commit: 0 };
  const entries = (...data: readonly unknown[]): object => ({
    ...append,
    entries: data.map((one, i) => ({ index: 5 + i, term: 3, type: 'command', data: one })),
  });
  const snapshot = { index: 9, term: 3 };
  const chunk = { ...envelope(), term: 3, snapshot, snapshotId: 's', bytesTotal: 9, offset: 4, checksum: 0 };
  const five = Buffer.from('bytes');
  const cases: readonly [string, object, Buffer | undefined, string][] = [
    ['appendEntries', entries(2, 4), five, 'entries.1.data'],
    ['appendEntries', entries(2, 2), five, 'entries'],
    ['appendEntries', entries(), five, 'entries'],
    ['appendEntries', entries('YQ=='), five, 'entries'],
    ['appendEntries', entries(1), Buffer.alloc(0), 'entries.0.data'],
    ['appendEntries', entries(-1, 6), five, 'entries.0.data'],
    ['appendEntries', entries(2.5, 2.5), five, 'entries.0.data'],
    ['appendEntries', entries(2 ** 53), five, 'entries.0.data'],
    ['appendEntries', entries(null), five, 'entries.0.data'],
    // What is posted has no bytes beside it, not even none.
    ['appendEntries', entries(0), undefined, 'entries.0.data'],
    ['installSnapshot', { ...chunk, data: 4 }, five, 'data'],
    ['installSnapshot', { ...chunk, data: 6 }, five, 'data'],
    ['installSnapshot', { ...chunk, data: 5, offset: 5 }, five, 'offset'],
    ['installSnapshot', { ...chunk, data: 5 }, undefined, 'data'],
  ];
  for (const [method, params, attached, field] of cases) {
    const { error, received } = refusal(`raft.${method}`, params, attached);
    t.is(error?.code, -32602, JSON.stringify(params));
    t.deepEqual(error?.data, { field });
    t.deepEqual(received, []);
  }
});

test('an entry does not retain the memory of a whole network chunk', (t) => {
  const { call, received } = receiver();
  const chunk = Buffer.alloc(64 * 1024, 'x');
  const request: Request = {
    ...head,
    type: 'appendEntries',
    ...{ prevIndex: 4, prevTerm: 3, commit: 0 },
    entries: [entry(5, 3, 'a')],
  };
  call(RAFT_METHODS.appendEntries, connected(request).params, chunk.subarray(100, 101));
  const [message] = received;
  const data = message?.type === 'appendEntries' ? message.entries[0]?.data : undefined;
  t.is(String(data), 'x');
  // That of short Buffers, which Node.js allocates together.
  const poolBytes = Buffer.from('x').buffer.byteLength;
  t.not(data?.buffer, chunk.buffer);
  t.true((data?.buffer.byteLength ?? Infinity) <= poolBytes);
});
