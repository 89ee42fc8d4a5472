import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { createConnection, createServer as createRelay } from 'node:net';
import type { AddressInfo, Socket } from 'node:net';
import test from 'ava';
import type { ExecutionContext } from 'ava';
import { LOOPBACK_HOST, freePort } from '../../../scripts/launcher/loopback.js';
import type { Entry } from '../../../raft/entry.js';
import type { Message, Request, Response } from '../../../raft/messages.js';
import { NO_CREDENTIALS } from '../../../server/common/credentials.js';
import { RpcError } from '../../../server/rpc/connection/errors.js';
import type { PeerTransport } from '../../../server/rpc/peer-transport.js';
import { RAFT_METHODS } from '../../../server/rpc/methods/raft-wire.js';
import { connectChannel } from '../../../server/rpc/connection/upgrade.js';
import { CLUSTER_ID, envelope, rejection, rosterOf, serve, silent, startNode, until } from './fixtures.js';
import type { NodeOptions, TestNode } from './fixtures.js';

/** What a core would answer, more or less: yes. */
function yes(message: Message, transport: PeerTransport): void {
  const head = {
    from: message.to,
    to: message.from,
    term: message.term,
    ...(message.call === undefined ? {} : { call: message.call }),
  };
  switch (message.type) {
    case 'preVote':
      transport.send([{ ...head, type: 'preVoteResponse', granted: true }]);
      break;
    case 'requestVote':
      transport.send([{ ...head, type: 'requestVoteResponse', granted: true }]);
      break;
    case 'appendEntries': {
      const index = message.prevIndex + message.entries.length;
      const answer = { success: true, index, hintIndex: 0, hintTerm: 0 };
      transport.send([{ ...head, type: 'appendEntriesResponse', ...answer }]);
      break;
    }
    case 'heartbeat':
      transport.send([{ ...head, type: 'heartbeatResponse', round: message.round, needsSnapshot: 0 }]);
      break;
    default:
  }
}

async function nodes(t: ExecutionContext, ...options: readonly NodeOptions[]): Promise<TestNode[]> {
  const started: TestNode[] = [];
  for (const [i, one] of options.entries()) {
    const node = await startNode(`n${i + 1}`, one);
    t.teardown(node.close);
    started.push(node);
  }
  for (const node of started) {
    for (const other of started) node.addresses.set(other.id, other.served.address);
  }
  return started;
}

const heartbeat = (from: string, to: string, round: number): Request => ({
  type: 'heartbeat',
  from,
  to,
  term: 1,
  commit: 0,
  round,
});

const rounds = (messages: readonly Message[]): number[] =>
  messages.flatMap((message) => (message.type === 'heartbeatResponse' ? [message.round] : []));

const warnings = (node: TestNode): string[] =>
  node.lines
    .filter(({ level }) => level !== 'debug')
    .map(({ level, fields }) => `${level} ${JSON.stringify(fields)}`);

test('three nodes: every request arrives, and every response returns to its sender', async (t) => {
  const [n1, n2, n3] = await nodes(t, { react: yes }, { react: yes }, { react: yes });
  const head = { from: 'n1', term: 4 };
  const requests = ['n2', 'n3'].flatMap((to): Request[] => [
    { ...head, to, type: 'preVote', lastIndex: 0, lastTerm: 0 },
    { ...head, to, type: 'requestVote', lastIndex: 0, lastTerm: 0, transfer: false },
    {
      ...head,
      to,
      type: 'appendEntries',
      prevIndex: 0,
      prevTerm: 0,
      entries: [{ index: 1, term: 4, type: 'command', data: Buffer.from('x') }],
      commit: 0,
    },
    { ...head, to, type: 'heartbeat', commit: 1, round: 8 },
    { ...head, to, type: 'timeoutNow' },
  ]);
  n1!.transport.send(requests);
  n2!.transport.send([heartbeat('n2', 'n1', 5)]);
  await until(() => n1!.inbox.received.length === 9 && n2!.inbox.received.length === 6, 'all arrive');
  await until(() => n3!.inbox.received.length === 5, 'all arrive at n3');
  const from = (id: string): Message[] => n1!.inbox.received.filter((message) => message.from === id);
  const back = { to: 'n1', term: 4 };
  const expected = (id: string): Response[] => [
    { ...back, from: id, type: 'preVoteResponse', granted: true },
    { ...back, from: id, type: 'requestVoteResponse', granted: true },
    { ...back, from: id, type: 'appendEntriesResponse', success: true, index: 1, hintIndex: 0, hintTerm: 0 },
    { ...back, from: id, type: 'heartbeatResponse', round: 8, needsSnapshot: 0 },
  ];
  t.deepEqual(from('n2').filter(({ type }) => type !== 'heartbeat') as Response[], expected('n2'));
  t.deepEqual(from('n3') as Response[], expected('n3'));
  const sent = requests
    .slice(5)
    .map((message, i) => (message.type === 'timeoutNow' ? message : { ...message, call: i + 1 }));
  t.deepEqual(n3!.inbox.received, sent);
  t.deepEqual(warnings(n1!), []);
});

interface Relay {
  readonly address: string;
  /** Forwards nothing more of what the first connection sends. */
  hold(): void;
  release(): void;
}

/** Forwards connections to `target`. */
async function relayTo(t: ExecutionContext, target: string): Promise<Relay> {
  const port = Number(target.split(':').at(-1));
  const pairs: (readonly [from: Socket, to: Socket])[] = [];
  const server = createRelay((from) => {
    const to = createConnection(port, LOOPBACK_HOST);
    for (const socket of [from, to]) socket.on('error', () => undefined);
    from.pipe(to).pipe(from);
    pairs.push([from, to]);
  });
  await once(server.listen(await freePort(), LOOPBACK_HOST), 'listening');
  t.teardown(() => {
    server.close();
    for (const socket of pairs.flat()) socket.destroy();
  });
  return {
    address: `${LOOPBACK_HOST}:${(server.address() as AddressInfo).port}`,
    hold: () => void pairs[0]![0].unpipe(pairs[0]![1]),
    release: () => void pairs[0]![0].pipe(pairs[0]![1]),
  };
}

test('a leader learns whether a follower has clients', async (t) => {
  const react = ({ from, to, term, call = 0 }: Message, transport: PeerTransport): void => {
    const head = { type: 'heartbeatResponse', from: to, to: from, term, call } as const;
    transport.send([{ ...head, round: 1, needsSnapshot: 0, hasClients: false }]);
  };
  const [n1] = await nodes(t, {}, { react });
  n1!.transport.send([heartbeat('n1', 'n2', 1)]);
  await until(() => n1!.inbox.received.length === 1, 'the answer arrives');
  t.like(n1!.inbox.received[0], { hasClients: false });
});

test('a follower reports its watches to the leader', async (t) => {
  const react = ({ from, to, term, call = 0 }: Message, transport: PeerTransport): void => {
    const head = { type: 'appendEntriesResponse', from: to, to: from, term, call } as const;
    transport.send([{ ...head, success: true, index: 0, hintIndex: 0, hintTerm: 0, isWatched: true }]);
  };
  const [n1] = await nodes(t, {}, { react });
  const position = { prevIndex: 0, prevTerm: 0, commit: 0 };
  n1!.transport.send([{ type: 'appendEntries', from: 'n1', to: 'n2', term: 1, entries: [], ...position }]);
  await until(() => n1!.inbox.received.length === 1, 'the answer arrives');
  t.like(n1!.inbox.received[0], { success: true, isWatched: true });
});

test('a heartbeat overtakes a large entry', async (t) => {
  const [n1, n2] = await nodes(t, {}, {});
  const relay = await relayTo(t, n2!.served.address);
  n1!.addresses.set('n2', relay.address);
  n1!.transport.send([heartbeat('n1', 'n2', 1)]);
  await until(() => n2!.inbox.received.length === 1, 'there is a connection');
  relay.hold();
  const entry: Entry = { index: 1, term: 4, type: 'command', data: Buffer.alloc(1_000_000) };
  const append = { type: 'appendEntries', from: 'n1', to: 'n2', term: 4 } as const;
  n1!.transport.send([{ ...append, prevIndex: 0, prevTerm: 0, entries: [entry], commit: 0 }]);
  n1!.transport.send([heartbeat('n1', 'n2', 2)]);
  await until(() => n2!.inbox.received.length === 2, 'the heartbeat arrives');
  relay.release();
  await until(() => n2!.inbox.received.length === 3, 'both arrive');
  t.deepEqual(
    n2!.inbox.received.map(({ type }) => type),
    ['heartbeat', 'heartbeat', 'appendEntries'],
  );
});

test('entries and chunks of any length arrive unchanged, at every follower', async (t) => {
  const [n1, n2, n3] = await nodes(t, { react: yes }, { react: yes }, { react: yes });
  const all = randomBytes(1_000_000);
  const lengths = [0, 1, 300, 20_000, 1_000_000, 5];
  const entries = lengths.map((bytes, at): Entry => ({
    index: at + 1,
    term: 4,
    type: 'command',
    data: all.subarray(0, bytes),
  }));
  const chunk = { snapshotId: '9-3-x', bytesTotal: 500_000, offset: 0, data: all.subarray(7, 300_000) };
  n1!.transport.send(
    ['n2', 'n3'].flatMap((to): Request[] => [
      { from: 'n1', to, term: 4, type: 'appendEntries', prevIndex: 0, prevTerm: 0, entries, commit: 0 },
      {
        ...{ from: 'n1', to, term: 4, type: 'installSnapshot', snapshot: { index: 9, term: 3 } },
        chunk: { ...chunk, checksum: 7 },
      },
    ]),
  );
  for (const { id, inbox } of [n2!, n3!]) {
    await until(() => inbox.received.length === 2, `${id} has them`);
    const [append, install] = inbox.received;
    t.true(append?.type === 'appendEntries' && install?.type === 'installSnapshot');
    if (append?.type !== 'appendEntries' || install?.type !== 'installSnapshot') return;
    t.is(append.entries.length, entries.length);
    t.true(append.entries.every(({ data }, at) => entries[at]!.data.length === data.length));
    t.true(append.entries.every(({ data }, at) => Buffer.compare(data, entries[at]!.data) === 0));
    t.is(Buffer.compare(install.chunk.data, chunk.data), 0);
  }
});

test('messages to one peer arrive in order, also those sent while connecting', async (t) => {
  const [n1, n2] = await nodes(t, { react: yes }, { react: yes });
  n1!.transport.send(Array.from({ length: 20 }, (_, round) => heartbeat('n1', 'n2', round)));
  await until(() => n1!.inbox.received.length === 20, 'the first answers');
  n1!.transport.send(Array.from({ length: 64 }, (_, round) => heartbeat('n1', 'n2', 20 + round)));
  await until(() => n1!.inbox.received.length === 84, 'the other answers');
  t.deepEqual(
    rounds(n1!.inbox.received),
    Array.from({ length: 84 }, (_, round) => round),
  );
  t.is(n2!.served.sockets.length, 1);
});

test('a peer that returns and refuses is reported once, although it was reported as down', async (t) => {
  const [n1, n2] = await nodes(t, {}, {});
  await n2!.close();
  const fail = async (times: number): Promise<void> => {
    const before = n1!.inbox.unreached.length;
    await until(() => {
      n1!.transport.send([heartbeat('n1', 'n2', 1)]);
      return n1!.inbox.unreached.length >= before + times;
    }, 'attempts fail');
  };
  await fail(2);
  const other = createServer((_, response) => response.writeHead(401).end());
  t.teardown(() => other.close());
  await new Promise<void>((resolve) => other.listen(n2!.served.port, LOOPBACK_HOST, resolve));
  await fail(3);
  const logged = warnings(n1!);
  t.is(logged.length, 2, logged.join('\n'));
  t.regex(logged[0]!, /ECONNREFUSED/);
  t.regex(logged[1]!, /rejected this node's credentials/);
});

test('a peer that restarts on its port is reconnected; one log line when it disappears, one when it returns', async (t) => {
  const [n1, n2] = await nodes(t, { react: yes }, { react: yes });
  n1!.transport.send([heartbeat('n1', 'n2', 1)]);
  await until(() => n1!.inbox.received.length === 1, 'the first answer');
  await n2!.close();
  await until(() => n1!.inbox.unreached.length === 1, 'n2 is unreachable');
  for (let i = 0; i < 5; i += 1) {
    const before = n1!.inbox.unreached.length;
    await until(() => {
      n1!.transport.send([heartbeat('n1', 'n2', 2)]);
      return n1!.inbox.unreached.length > before;
    }, 'another attempt fails');
  }
  const again = await startNode('n2', { react: yes, port: n2!.served.port });
  t.teardown(again.close);
  await until(() => {
    n1!.transport.send([heartbeat('n1', 'n2', 3)]);
    return rounds(n1!.inbox.received).includes(3);
  }, 'n2 answers again');
  const logged = warnings(n1!);
  t.is(logged.length, 2, logged.join('\n'));
  t.regex(logged[0] ?? '', /^warn .*n2/);
  t.regex(logged[1] ?? '', /^info .*n2/);
});

test('without messages there are no connection attempts, and attempts are spaced out', async (t) => {
  const [n1] = await nodes(t, {});
  const dead = await serve({});
  n1!.addresses.set('n2', dead.address);
  await dead.close();
  const began = performance.now();
  await until(() => {
    n1!.transport.send([heartbeat('n1', 'n2', 1)]);
    return n1!.inbox.unreached.length >= 5;
  }, 'five attempts');
  // The second one follows at once, the others after at least 25, 50 and 100 ms.
  t.true(performance.now() - began >= 175);
});

test('a peer with different election timeouts is refused on both sides, with the reason', async (t) => {
  const [n1, n2] = await nodes(
    t,
    { react: yes },
    { react: yes, transport: { electionTimeoutMs: [1000, 2000] } },
  );
  n1!.transport.send([heartbeat('n1', 'n2', 1)]);
  n2!.transport.send([heartbeat('n2', 'n1', 1)]);
  await until(() => n1!.inbox.unreached.length === 1 && n2!.inbox.unreached.length === 1, 'both refuse');
  t.deepEqual([n1!.inbox.received, n2!.inbox.received], [[], []]);
  const expected =
    /election timeouts of 1000 to 2000 ms, but n1 has 150 to 300 ms: set the same raft\.electionTimeout/;
  t.regex(warnings(n1!).join('\n'), expected);
  t.is(warnings(n1!).length, 1);
});

test('a hello from another cluster, for another node, of another version or from a replaced disk is refused', async (t) => {
  const [n1] = await nodes(t, { roster: { isReplaced: (id) => id === 'n3' } });
  const hello = {
    cluster: 'demo',
    clusterId: null,
    from: { id: 'n2', incarnation: 'x' },
    toId: 'n1',
    electionTimeoutMs: [150, 300],
    protocol: 3,
    introduction: rosterOf('n2').introduction(),
  };
  const code = async (change: object): Promise<number | undefined> => {
    const params = { ...hello, ...change };
    const response = await n1!.served.post({ jsonrpc: '2.0', id: 1, method: 'raft.hello', params });
    return ((await response.json()) as { error?: { code: number } }).error?.code;
  };
  t.is(await code({}), undefined);
  t.is(await code({ cluster: 'other' }), -32001);
  t.is(await code({ clusterId: 'c-2' }), -32001);
  t.is(await code({ toId: 'n9' }), -32002);
  t.is(await code({ from: { id: 'n3', incarnation: 'x' } }), -32003);
  t.is(await code({ protocol: 2 }), -32005);
  t.is(await code({ electionTimeoutMs: [150, 301] }), -32005);
  t.is(await code({ electionTimeoutMs: 150 }), -32602);
  t.is(await code({ extra: 1 }), -32602);
});

test('a peer with a replaced disk does not count as the old one', async (t) => {
  const [n1, n2] = await nodes(
    t,
    {},
    { react: yes, roster: { self: () => ({ id: 'n2', incarnation: 'new-disk' }) } },
  );
  n1!.transport.send([heartbeat('n1', 'n2', 1)]);
  await until(() => n1!.inbox.unreached.length === 1, 'it is refused');
  t.regex(warnings(n1!).join('\n'), /n2 \(new-disk\), not n2 \(n2-disk\)/);
  t.deepEqual(n2!.inbox.received, []);
});

test('a connection is closed when its sender turns out to be replaced', async (t) => {
  let replaced = false;
  const [n1, n2] = await nodes(t, {}, { react: yes, roster: { isReplaced: () => replaced } });
  n1!.transport.send([heartbeat('n1', 'n2', 1)]);
  await until(() => n1!.inbox.received.length === 1, 'the first answer');
  replaced = true;
  n1!.transport.send([heartbeat('n1', 'n2', 2)]);
  await until(() => n1!.inbox.unreached.length === 1, 'it is refused');
  t.is(n2!.inbox.received.length, 1);
});

test('pending calls of a broken connection are lost messages: reported once, nothing received', async (t) => {
  const [n1, n2] = await nodes(t, {}, {});
  n1!.transport.send(Array.from({ length: 10 }, (_, round) => heartbeat('n1', 'n2', round)));
  await until(() => n2!.inbox.received.length === 10, 'they arrive');
  for (const socket of n2!.served.sockets) socket.destroy();
  await until(() => n1!.inbox.unreached.length > 0, 'the loss is noticed');
  // What the core answers now has nowhere to go.
  for (const message of n2!.inbox.received) yes(message, n2!.transport);
  n1!.transport.send([heartbeat('n1', 'n2', 99)]);
  await until(() => n2!.inbox.received.length === 11, 'a new connection');
  t.deepEqual(n1!.inbox.unreached, ['n2']);
  t.deepEqual(n1!.inbox.received, []);
  t.is(n2!.lines.filter(({ message }) => message === 'a response arrived too late').length, 10);
});

test('a connection serves consensus only after a hello', async (t) => {
  const [n1] = await nodes(t, { react: yes });
  const options = { logger: silent, credentials: NO_CREDENTIALS, connectTimeoutMs: 1000 };
  const channel = await connectChannel(n1!.served.address, options);
  const params = { ...envelope(), term: 1, commit: 0, round: 1 };
  const error = await rejection(t, channel.request(RAFT_METHODS.heartbeat, params, 1000));
  t.true(error instanceof RpcError && error.code === -32005);
  const bare = channel.request(RAFT_METHODS.heartbeat, { term: 1, commit: 0, round: 1 }, 1000);
  t.like(await rejection(t, bare), { code: -32004 });
  t.deepEqual(n1!.inbox.received, []);
  channel.close('done');
});

/** Whether the next heartbeat, over an open connection, names its sender. */
async function sendsEnvelope(from: TestNode, to: TestNode): Promise<boolean> {
  const exchange = async (): Promise<void> => {
    const before = from.inbox.received.length;
    from.transport.send([heartbeat(from.id, to.id, 1)]);
    await until(() => from.inbox.received.length > before, 'the answer');
  };
  await exchange();
  let text = '';
  to.served.sockets[0]!.on('data', (chunk: Buffer) => (text += chunk.toString()));
  await exchange();
  return text.includes(`${from.id}-disk`);
}

test('a message after the hello has no identities', async (t) => {
  const [n1, n2] = await nodes(t, {}, { react: yes });
  t.false(await sendsEnvelope(n1!, n2!));
});

test('a cluster id that either side gets after the hello is checked', async (t) => {
  const ids: (string | undefined)[] = [];
  const [n1, n2, n3] = await nodes(
    t,
    ...[0, 1, 2].map((at) => ({ react: yes, roster: { clusterId: () => ids[at] } })),
  );
  t.false(await sendsEnvelope(n1!, n2!));
  ids.push(CLUSTER_ID, CLUSTER_ID);
  t.true(await sendsEnvelope(n1!, n2!));
  t.false(await sendsEnvelope(n1!, n3!));
  ids.push('another');
  n1!.transport.send([heartbeat('n1', 'n3', 2)]);
  await until(() => n1!.inbox.unreached.includes('n3'), 'it is refused');
  t.is(n3!.inbox.received.length, 2);
});

test('a POST is answered by the core, or after the deadline with -32006', async (t) => {
  let silently = false;
  const react: NodeOptions['react'] = (message, transport) => {
    if (!silently) yes(message, transport);
  };
  const [n1] = await nodes(t, { react, transport: { callTimeoutMs: 30 } });
  const post = async (): Promise<unknown> => {
    const params = { ...envelope(), term: 3, lastIndex: 0, lastTerm: 0, transfer: false };
    return (
      await n1!.served.post({ jsonrpc: '2.0', id: 'v', method: RAFT_METHODS.requestVote, params })
    ).json();
  };
  t.deepEqual(await post(), { jsonrpc: '2.0', id: 'v', result: { term: 3, granted: true } });
  silently = true;
  const { error } = (await post()) as { error: { code: number } };
  t.is(error.code, -32006);
  yes(n1!.inbox.received[1]!, n1!.transport);
  t.is(n1!.lines.filter(({ message }) => message === 'a response arrived too late').length, 1);
});

test('calls that wait for the core are limited', async (t) => {
  const [n1] = await nodes(t, { transport: { inboundCallsMax: 2, callTimeoutMs: 200 } });
  const call = { jsonrpc: '2.0', method: RAFT_METHODS.heartbeat };
  const params = { ...envelope(), term: 1, commit: 0, round: 1 };
  const response = await n1!.served.post([1, 2, 3].map((id) => ({ ...call, params, id })));
  const answers = (await response.json()) as { error: { code: number; data?: unknown } }[];
  t.deepEqual(
    answers.map(({ error }) => error.code),
    [-32006, -32006, -32010],
  );
  t.deepEqual(answers[2]?.error.data, { code: 'overloaded', outcome: 'not-applied' });
  t.is(n1!.inbox.received.length, 2);
});

test('a message to an unknown node is dropped; a closed transport sends and receives nothing', async (t) => {
  const [n1, n2] = await nodes(t, { react: yes }, { react: yes });
  n1!.transport.send([heartbeat('n1', 'n9', 1)]);
  t.deepEqual(n1!.inbox.unreached, []);
  n1!.transport.send([heartbeat('n1', 'n2', 1)]);
  await until(() => n1!.inbox.received.length === 1, 'an answer');
  n1!.transport.close();
  n1!.transport.send([heartbeat('n1', 'n2', 2)]);
  const params = { ...envelope(), term: 1, commit: 0, round: 1 };
  const response = await n1!.served.post({ jsonrpc: '2.0', id: 1, method: RAFT_METHODS.heartbeat, params });
  t.is(((await response.json()) as { error: { code: number } }).error.code, -32006);
  t.is(n1!.inbox.received.length, 1);
  t.is(n2!.inbox.received.length, 1);
  t.deepEqual(warnings(n1!), []);
});

test('messages sent just before the transport closes still arrive', async (t) => {
  const [n1, n2] = await nodes(t, { react: yes }, { react: yes });
  n1!.transport.send([heartbeat('n1', 'n2', 1)]);
  await until(() => n1!.inbox.received.length === 1, 'an answer');
  n1!.transport.send([{ type: 'timeoutNow', from: 'n1', to: 'n2', term: 1 }]);
  n1!.transport.close();
  await until(() => n2!.inbox.received.length === 2, 'it arrives');
  t.is(n2!.inbox.received[1]?.type, 'timeoutNow');
});
