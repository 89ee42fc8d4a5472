/** Servers on loopback for the tests of S3. No test inherits the variables of this machine. */

import { once } from 'node:events';
import { createServer, request, type IncomingMessage, type RequestListener } from 'node:http';
import { connect, type AddressInfo, type Socket } from 'node:net';
import type { ExecutionContext } from 'ava';
import { advanceClock } from '../../backup/entry-clock.js';
import { segmentName } from '../../backup/names.js';
import { encodeSegment, identifyEntry } from '../../backup/segment.js';
import { resolveAddress, type S3Settings } from '../../backup/targets/s3/address.js';
import { S3Target } from '../../backup/targets/s3/s3-target.js';
import { LOOPBACK_HOST } from '../../scripts/launcher/loopback.js';
import { MemoryS3 } from '../../scripts/bench/systems/memory-s3.js';
import type { KeyRing } from '../../persistence/encryption/key-ring.js';
import { setEntry } from './archive.js';

export const KEY = { accessKeyId: 'id', secretAccessKey: 'secret' };

export async function startS3(t: ExecutionContext, ...options: Parameters<typeof MemoryS3.start>) {
  const s3 = await MemoryS3.start(...options);
  t.teardown(() => s3.stop());
  return s3;
}

export function openS3(
  t: ExecutionContext,
  { endpoint }: { readonly endpoint: string },
  env: NodeJS.ProcessEnv = {},
  settings: Partial<S3Settings> = {},
): S3Target {
  const all = { ...KEY, endpoint, region: '', pathStyle: 'auto', ...settings } as const;
  const limits = { idleMs: 60_000, retryDelaysMs: [1], pageSize: 1000 };
  const target = new S3Target(resolveAddress('s3://bucket', all, env), limits);
  t.teardown(() => target.close());
  return target;
}

interface Shape {
  readonly offsetMs?: number;
  readonly clusterId?: string;
  readonly value?: string;
  readonly keys?: KeyRing;
}

/** Stores the entries `firstIndex` to `index`, whose times are their indexes plus the offset. */
export async function addSegment(
  s3: MemoryS3,
  firstIndex: number,
  index: number,
  shape: Shape = {},
): Promise<string> {
  const { offsetMs = 1000, clusterId = 'c', value, keys } = shape;
  const entries = Array.from({ length: index - firstIndex + 1 }, (_, at) =>
    setEntry(firstIndex + at, 1, at === 1 ? value : undefined),
  );
  const clock = { timeMs: firstIndex - 1 + offsetMs, offsetMs };
  const segment = { clusterId, previous: identifyEntry(setEntry(firstIndex - 1)), clock, entries };
  const name = segmentName({
    firstIndex,
    index,
    term: 1,
    timeMs: entries.reduce(advanceClock, clock).timeMs,
  });
  s3.objects.set(name, await encodeSegment(segment, keys?.current));
  return name;
}

/** The access key and the session token with which a request is signed, as `key:token`. */
export function readSigner({ headers }: IncomingMessage): string {
  const [, key] = /Credential=([^/]+)/.exec(headers.authorization ?? '') ?? [];
  return [key, headers['x-amz-security-token']].filter(Boolean).join(':');
}

export async function listen(t: ExecutionContext, listener: RequestListener) {
  const server = createServer(listener).listen(0, LOOPBACK_HOST);
  t.teardown(() => server.close().closeAllConnections());
  await once(server, 'listening');
  return { server, endpoint: `http://${LOOPBACK_HOST}:${(server.address() as AddressInfo).port}` };
}

/** An HTTP proxy for the user `me` with the password `p@ss`. It connects to loopback only. */
export async function startProxy(t: ExecutionContext) {
  const seen: string[] = [];
  const isAdmitted = ({ method, url, headers }: IncomingMessage): boolean =>
    seen.push(`${method} ${url}`) > 0 && headers['proxy-authorization'] === `Basic ${btoa('me:p@ss')}`;
  const { server, endpoint } = await listen(t, (incoming, response) => {
    if (!isAdmitted(incoming)) return void response.writeHead(407).end();
    const { port, pathname, search } = new URL(incoming.url!);
    const { method, headers } = incoming;
    const options = { host: LOOPBACK_HOST, port, path: pathname + search, method, headers, agent: false };
    incoming.pipe(request(options, (answer) => answer.pipe(response.writeHead(answer.statusCode!))));
  });
  server.on('connect', (incoming: IncomingMessage, client: Socket) => {
    t.teardown(() => void client.destroy());
    client.on('error', () => undefined);
    if (!isAdmitted(incoming)) return void client.end('HTTP/1.1 407 Who are you\r\n\r\n');
    const upstream = connect(Number(incoming.url!.split(':')[1]), LOOPBACK_HOST);
    client.write('HTTP/1.1 200 OK\r\n\r\n');
    client.pipe(upstream.on('error', () => client.destroy())).pipe(client);
  });
  return { seen, url: endpoint.replace('//', '//me:p%40ss@') };
}
