/** What the tests of runtimes run. Each program prints, or returns, one line of JSON. */

/** More than the six connections that a browser opens to one server. */
const WATCHES = 20;

/** Defines `exercise(options, prefix)`, which needs nothing but the language and the SDK. */
export const EXERCISE = `
import { KVClient, ConflictError, codecs } from 'quorumkv';
import { structured } from 'quorumkv/structured';

export async function exercise(options, prefix) {
  const client = new KVClient(options);
  try {
    const kv = client.namespace(prefix);
    const { revision } = await kv.set('text', 'grün 😀');
    const keys = Array.from({ length: ${WATCHES} }, (_, at) => 'watched/' + at);
    const events = keys.map((key) => kv.watch({ key }, { fromRevision: revision }).next());
    const mirror = await kv.mirror('watched/');
    await Promise.all(keys.map((key) => kv.set(key, key)));
    const watched = (await Promise.all(events)).filter(({ value }, at) => value.value === keys[at]).length;
    while (mirror.size < keys.length) await new Promise((resolve) => setTimeout(resolve, 10));
    const files = kv.namespace('files/', { codec: codecs.bytes });
    await files.atomic().set('f', new Uint8Array([0, 255, 128])).commit();
    const rich = kv.namespace('rich/', { codec: structured() });
    await rich.set('r', new Map([[1n, new Set([new Date(7), Uint8Array.of(255)])]]));
    const [date, bytes] = (await rich.get('r')).get(1n);
    const lock = await kv.lock('lock');
    const transact = () => kv.transact((tx) => tx.get('text'));
    await transact();
    const besideTransactions = await Promise.all([transact(), transact(), kv.get('text')]);
    return {
      structured: [date.getTime(), ...bytes],
      texts: await kv.getMany(['text', 'text']),
      bytes: [...(await files.get('f'))],
      counter: await kv.increment('counter', 2),
      conflict: await kv.set('text', '', { ifAbsent: true }).catch((error) => error instanceof ConflictError),
      released: await lock.release(),
      count: await kv.count({ prefix: 'watched/' }),
      watched,
      besideTransactions,
    };
  } finally {
    await client.close();
  }
}
`;

export const EXERCISED = {
  structured: [7, 255],
  texts: ['grün 😀', 'grün 😀'],
  bytes: [0, 255, 128],
  counter: 2,
  conflict: true,
  released: true,
  count: WATCHES,
  watched: WATCHES,
  besideTransactions: ['grün 😀', 'grün 😀', 'grün 😀'],
};

export const TRACED = ['start get k', 'asyncEnd get k'];

const ARGUMENT = 'JSON.parse(process.argv[2])';

export const PROGRAMS: Readonly<Record<string, string>> = {
  'exercise.mjs': EXERCISE,
  'aborted.mjs': `
    import { once } from 'node:events';
    import { createServer } from 'node:http';
    import { KVClient } from 'quorumkv';
    const [keys, controller] = [[], new AbortController()];
    let closed;
    const server = createServer((request, response) => {
      const key = new URL(request.url, 'http://node').searchParams.get('key');
      keys.push(key);
      if (key !== 'aborted') return response.end(JSON.stringify({ key, value: 'v', revision: '1' }));
      closed = new Promise((resolve) => request.socket.once('close', resolve));
      controller.abort();
    });
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const options = { discovery: false, timeoutMs: '1m', fastPath: ${ARGUMENT} };
    const kv = new KVClient('127.0.0.1:' + server.address().port, options);
    await kv.get('before');
    await kv.get('aborted', { signal: controller.signal }).catch(() => closed);
    await kv.get('after');
    await kv.close();
    server.close();
    console.log(JSON.stringify(keys));`,
  'sdk.mjs': `
    import { exercise } from './exercise.mjs';
    console.log(JSON.stringify(await exercise(...${ARGUMENT})));`,
  /** Lists the events of its one call. */
  'traced.mjs': `
    import { tracingChannel } from 'node:diagnostics_channel';
    import { KVClient } from 'quorumkv';
    const events = [];
    const record = (name) => (call) => events.push([name, call.operation, call.key].join(' '));
    tracingChannel('quorumkv.call').subscribe({ start: record('start'), asyncEnd: record('asyncEnd') });
    const kv = new KVClient(${ARGUMENT});
    await kv.get('k');
    console.log(JSON.stringify(events));
    await kv.close();`,
  /** Counts its starts. */
  'single.mjs': `
    import { startNode } from 'quorumkv/node';
    try {
      const node = await startNode(${ARGUMENT});
      console.log(JSON.stringify({ starts: await node.kv.increment('starts') }));
      await node.stop();
    } catch ({ code, message }) {
      console.log(JSON.stringify({ code, message }));
    }`,
  /** Uses three nodes through a port, and from inside after their leader has stopped. */
  'three.mjs': `
    import { startNode } from 'quorumkv/node';
    import { exercise } from './exercise.mjs';
    const nodes = ${ARGUMENT};
    const started = await Promise.all(
      nodes.map(({ id }) => startNode({ raft: { nodeID: id }, nodes }, { temporary: true })),
    );
    await Promise.all(started.map((node) => node.ready()));
    const exercised = await exercise({ endpoints: nodes[0].rpcAddr, timeoutMs: 60_000 }, 'app/');
    const { leaderId } = await started[0].kv.cluster.status();
    const [leader] = started.splice(nodes.findIndex(({ id }) => id === leaderId), 1);
    const events = started[0].kv.watch({ key: 'app/counter' }, { initial: true });
    await events.next();
    await leader.stop();
    await started[1].kv.increment('app/counter');
    const afterwards = (await events.next()).value.value;
    for (const node of started) await node.stop();
    console.log(JSON.stringify({ exercised, afterwards }));`,
  'app/edge/route.js': `
    import { exercise } from '../../exercise.mjs';
    export const runtime = 'edge';
    export async function POST(request) {
      return Response.json(await exercise(...(await request.json())));
    }`,
};
