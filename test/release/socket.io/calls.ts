/** Random calls of an application, and the comparison of what they do on two adapters. */

import { isDeepStrictEqual, inspect } from 'node:util';
import type { Namespace, Socket } from 'socket.io';
import { Random } from '../../../apps/testing/random.js';
import { BROWSERS, NAMESPACES, TIMEOUT_MS, type Instances } from './instances.js';

const ROOMS = ['kitchen', 'bar', 'caffè/1', 7 as unknown as string];
const VALUES = [null, 0, -1.5, '', '\0b1', 'é😀', [[]], { a: { b: [1, 'x'] } }, new Date(0), 2 ** 53];

interface Context {
  readonly instances: Instances;
  readonly server: number;
  readonly random: Random;
  readonly namespace: Namespace;
  /** A socket of that server and namespace. */
  readonly socket: Socket;
  readonly largeBytes: number;
}

function drawValue({ random, largeBytes }: Context): unknown {
  if (random.chance(0.02)) return 'x'.repeat(largeBytes);
  return random.chance(0.2) ? { file: Buffer.alloc(random.integer(0, 9), 10) } : random.pick(VALUES);
}

const drawRooms = (random: Random) => random.shuffled(ROOMS).slice(0, random.integer(0, 2));

const select = ({ random, namespace }: Context) =>
  namespace.to(drawRooms(random)).except(drawRooms(random).slice(1)).timeout(TIMEOUT_MS);

export const byLabel = <T extends { label: string }>(items: T[]) =>
  items.sort((a, b) => (a.label < b.label ? -1 : 1));

/** Several of these follow each other without a pause. */
const CALLS: readonly ((context: Context) => unknown)[] = [
  (context) => select(context).emit('event', drawValue(context), drawValue(context)),
  (context) => select(context).local.emit('event', drawValue(context)),
  (context) => context.socket.emit('event', drawValue(context)),
  (context) => context.socket.to(drawRooms(context.random)).emit('event', drawValue(context)),
  ({ socket, random }) => socket.join(random.pick(ROOMS)),
  ({ socket, random }) => socket.leave(random.pick(ROOMS)),
  ({ namespace, random }) => namespace.serverSideEmit('event', random.pick(VALUES)),
  ({ namespace }) => {
    const changing = { count: 1 };
    namespace.emit('event', changing);
    changing.count += 1;
  },
];

/** One of these ends a burst. On Redis, the first two reach even local sockets only later. */
const LAST_CALLS: readonly ((context: Context) => unknown)[] = [
  (context) => select(context).socketsJoin(drawRooms(context.random)),
  (context) => select(context).socketsLeave(drawRooms(context.random)),
  async (context) =>
    byLabel((await select(context).emitWithAck('echo', drawValue(context))) as { label: string }[]),
  askServers,
  fetchSockets,
  listRooms,
  useNewNamespace,
];

/** Each of the others emits before it acknowledges. */
async function askServers({ namespace }: Context): Promise<unknown> {
  let reports = 0;
  namespace.on('reported', () => (reports += 1));
  const servers = new Set(await namespace.serverSideEmitWithAck('report'));
  namespace.removeAllListeners('reported');
  return { servers, reports };
}

/** Sometimes the data are as large as those of a thousand sockets. */
async function fetchSockets(context: Context): Promise<unknown> {
  const { instances, random, largeBytes } = context;
  const note = random.chance(0.2) ? 'x'.repeat(largeBytes / BROWSERS) : '';
  for (const [label, socket] of instances.sockets) socket.data = { label, note };
  const sockets = await select(context).fetchSockets();
  const describe = ({ id, data, rooms }: (typeof sockets)[number]) => ({
    ...(data as { label: string }),
    rooms: new Set([...rooms].filter((room) => room !== id)),
  });
  return byLabel(sockets.map(describe));
}

/** Each socket also has a room with its random id. */
async function listRooms({ namespace }: Context): Promise<unknown> {
  const rooms = await (namespace.adapter as unknown as { allRooms(): Promise<Set<string>> }).allRooms();
  return { count: rooms.size, named: ROOMS.filter((room) => rooms.has(room)) };
}

/** Another server has a socket there. This one finds it, says goodbye, and disconnects it. */
async function useNewNamespace({ instances, server, random }: Context): Promise<unknown> {
  const name = `/new/${random.integer(0, 2 ** 30)}`;
  const other = (server + 1) % instances.servers.length;
  await instances.openNamespace(other, name);
  const { browser } = await instances.connect(other, name);
  const namespace = await instances.openNamespace(server, name);
  const found = (await namespace.timeout(TIMEOUT_MS).fetchSockets()).length;
  const heard: unknown[] = [];
  browser.onAny((event) => heard.push(event));
  namespace.emit('goodbye');
  namespace.disconnectSockets(true);
  return { found, heard, reason: await new Promise((resolve) => browser.once('disconnect', resolve)) };
}

async function runBurst(
  instances: Instances,
  random: Random,
  largeBytes: number,
  isInFailover: boolean,
): Promise<unknown> {
  const server = random.integer(0, instances.servers.length - 1);
  const io = instances.servers[server]!;
  const name = random.pick(NAMESPACES.filter((one) => io._nsps.has(one)));
  const drawContext = (): Context => ({
    instances,
    server,
    random,
    largeBytes,
    namespace: io.of(name),
    socket: instances.sockets.get(`${server} ${name} ${random.integer(0, BROWSERS - 1)}`)!,
  });
  for (let calls = isInFailover ? 50 : random.integer(0, 8); calls > 0; calls -= 1)
    random.pick(CALLS)(drawContext());
  // Not all of these can be given a timeout that outlasts an election on a busy machine.
  const result = isInFailover ? undefined : await random.pick(LAST_CALLS)(drawContext());
  return { result, heard: await instances.collect(server, name) };
}

interface Run {
  readonly seed: number;
  readonly bursts: number;
  readonly largeBytes: number;
  /** Begins together with the burst in the middle. */
  readonly failOver: () => Promise<void>;
}

/** Returns the first difference, or undefined. */
export async function findDifference(
  [expected, actual]: readonly [Instances, Instances],
  { seed, bursts, largeBytes, failOver }: Run,
): Promise<string | undefined> {
  for (let burst = 0; burst < bursts; burst += 1) {
    const isInFailover = burst === Math.floor(bursts / 2);
    const run = (one: Instances) => runBurst(one, new Random(1000 * seed + burst), largeBytes, isInFailover);
    const [, ...results] = await Promise.all([isInFailover && failOver(), run(expected), run(actual)]);
    if (isDeepStrictEqual(results[0], results[1])) continue;
    return `burst ${burst} of seed ${seed}: ${inspect(results, { depth: 7, maxStringLength: 20 })}`;
  }
  return undefined;
}
