/** The SDK and an embedded node, in one process with packages that patch `node:http`. */

import { once } from 'node:events';
import { readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import path from 'node:path';
import { pipeline } from 'node:stream';
import ava, { type ExecutionContext } from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { LONG_TIMEOUTS } from '../client/helpers.js';
import { certificates } from '../support/certificates.js';
import { shared } from '../support/shared-fixture.js';
import { startNode } from '../server/http/harness.js';
import { type Environment, installPackages, run } from '../real/programs.js';

const test = ava.serial;

const NOCKS = ['nock-13', 'nock-14', 'nock-15'];
const GLOBAL_AGENTS = ['global-agent-3', 'global-agent-4'];

const installOnce = (packages: string[]) =>
  shared(async (scope) => {
    const folder = await installPackages(scope, packages);
    symlinkSync(ROOT, path.join(folder, 'node_modules/quorumkv'));
    return folder;
  });

const withMocks = installOnce([
  ...[...NOCKS, ...GLOBAL_AGENTS].map((alias) => `${alias}@npm:${alias.replace(/-(?=\d)/, '@')}`),
  'msw@2',
]);

/** Each has a folder of its own, since they demand different releases of `@opentelemetry/api`. */
const TRACING = {
  'the newest instrumentation-http': ['sdk-trace', 'context-async-hooks', 'instrumentation-http'],
  'instrumentation-http 0.57': [
    'api@1.9',
    'sdk-trace@2',
    'context-async-hooks@2',
    'instrumentation-http@0.57',
  ],
};

/** Runs the body of an async function in a process of its own, and resolves with its result. */
async function runProgram(body: string, env: Environment = {}, installed = withMocks): Promise<unknown> {
  const folder = await installed();
  const program = `(async () => {${body}})().then((result) => console.log(JSON.stringify(result)));`;
  writeFileSync(path.join(folder, 'program.cjs'), program);
  return JSON.parse(await run(folder, [process.execPath, 'program.cjs'], env));
}

/** The application's server is called over a stream in memory, so the program needs no socket. */
const useEmbeddedNode = (neighbour: string): string => `
  require('node:net').Socket.prototype.connect = () => {
    throw new Error('a request has tried to leave the process');
  };
  ${neighbour};
  const results = [];
  for (const fastPath of [true, false]) {
    const options = { temporary: true, client: { fastPath, timeoutMs: 60000 } };
    const node = await require('quorumkv/node').startNode({ raft: { nodeID: 'a' } }, options);
    const watch = node.kv.watch({ key: 'k' });
    await Promise.all([node.kv.set('k', 'v'), node.kv.set('other', '')]);
    for await (const { key } of watch) {
      results.push(await node.kv.get(key));
      break;
    }

    // Aborts a write when its response begins, so it has certainly been sent.
    const stop = new AbortController();
    const responses = require('node:diagnostics_channel').channel('http.client.response.finish');
    responses.subscribe(({ request }) => request.path === '/set' && stop.abort());
    const outcome = await node.kv.set('k', 'v', { signal: stop.signal }).catch((error) => error.outcome);
    if (outcome === 'not-applied') throw new Error('a write that was applied counts as unsent');

    const [browser, socket] = require('node:stream').duplexPair();
    require('node:http').createServer(node.handler('/store', { fullAccess: true })).emit('connection', socket);
    browser.write('GET /store/get?key=k HTTP/1.1\\r\\nHost: shop\\r\\nConnection: close\\r\\n\\r\\n');
    results.push((await browser.toArray()).join('').split('\\r')[0]);
    await node.stop();
  }
  return results;`;

const loadNock = (name: string) => `const { default: nock = require('${name}') } = require('${name}')`;

const NEIGHBOURS: readonly (readonly [name: string, code: string])[] = [
  ['nock-14', loadNock('nock-14')],
  ...NOCKS.map(
    (name) =>
      [
        `${name}, which allows only its host`,
        `${loadNock(name)}; nock.disableNetConnect(); nock.enableNetConnect('embedded-node')`,
      ] as const,
  ),
  [
    'msw',
    `const { http, passthrough } = require('msw');
    require('msw/node').setupServer(http.all('http://embedded-node/*', passthrough)).listen()`,
  ],
  ...GLOBAL_AGENTS.map((name) => [name, `require('${name}').bootstrap()`] as const),
];

for (const [name, code] of NEIGHBOURS)
  test(`the calls and the handler of an embedded node stay in the process beside ${name}`, async (t) => {
    const { env } = await startProxy(t);
    t.deepEqual(await runProgram(useEmbeddedNode(code), env), [
      'v',
      'HTTP/1.1 200 OK',
      'v',
      'HTTP/1.1 200 OK',
    ]);
  });

/** A proxy whose tunnels all lead to this port. */
async function startProxy(t: ExecutionContext, port?: number) {
  const tunnels: unknown[] = [];
  const server = createServer((_, response) => response.writeHead(502).end());
  if (port !== undefined)
    server.on('connect', ({ url }, socket) => {
      tunnels.push(url);
      socket.write('HTTP/1.1 200 OK\r\n\r\n');
      pipeline(socket, connect(port, '127.0.0.1'), socket, () => undefined);
    });
  t.teardown(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { tunnels, env: { GLOBAL_AGENT_HTTP_PROXY: url, GLOBAL_AGENT_HTTPS_PROXY: url } };
}

/**
 * Node.js 24 drops a socket that has data before a request gets it, and global-agent begins the
 * handshake a tick earlier. Through a relay in the program's own thread, no answer comes that soon.
 */
const RELAY_TO_PROXY = `
  const net = require('node:net');
  const proxyPort = Number(new URL(process.env.GLOBAL_AGENT_HTTPS_PROXY).port);
  const relay = net.createServer((socket) =>
    require('node:stream').pipeline(socket, net.connect(proxyPort, '127.0.0.1'), socket, () => {}),
  );
  await require('node:events').once(relay.listen(0, '127.0.0.1'), 'listening');
  process.env.GLOBAL_AGENT_HTTPS_PROXY = 'http://127.0.0.1:' + relay.unref().address().port;`;

for (const name of GLOBAL_AGENTS)
  for (const isProxied of [true, false])
    test(`the options of TLS hold beside ${name}, ${isProxied ? 'through' : 'past'} the proxy`, async (t) => {
      const { ca, certFile, keyFile, issue } = await certificates(t, { hosts: ['localhost'] });
      const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile), ca: Buffer.from(ca) };
      const { port, server, service } = await startNode(t, { tls });
      service.leaderHint = undefined;
      const areCertified = new Set<unknown>();
      server.on('request', ({ socket }: { socket: object }) =>
        areCertified.add(Reflect.get(socket, 'authorized')),
      );
      const { env, tunnels } = await startProxy(t, port);
      const program = `
        ${RELAY_TO_PROXY}
        require('${name}').bootstrap();
        const results = [];
        for (const tls of [${JSON.stringify({ ca, ...(await issue('ada')) })}, {}])
          for (const fastPath of [true, false]) {
            const options = { tls, fastPath, discovery: false, retry: { attemptsMax: 1, attemptTimeoutMs: 10000 } };
            const kv = new (require('quorumkv').KVClient)('localhost:${port}', options);
            results.push(await kv.count().catch(({ message }) => (/certificate/.test(message) ? 'untrusted' : message)));
            await kv.close();
          }
        return results;`;
      const results = await runProgram(program, {
        ...env,
        GLOBAL_AGENT_NO_PROXY: isProxied ? '' : 'localhost',
      });
      t.deepEqual(results, [0, 0, 'untrusted', 'untrusted']);
      t.deepEqual([...areCertified], [true]);
      t.is(tunnels.length > 0, isProxied);
    });

/** Runs code with `kv`, `inSpan` and `untilSpan`. Resolves with each request's trace and URL. */
async function trace(t: ExecutionContext, installed: () => Promise<string>, code: string, options = '{}') {
  const { url, service } = await startNode(t, { limits: { connectionsMax: 1000 } });
  // The client must learn no other address.
  service.leaderHint = undefined;
  service.leaderMembers = () => Promise.resolve({ ...service.clusterStatus(), members: [] });
  const program = `
    const api = require('@opentelemetry/api');
    const { AsyncLocalStorageContextManager } = require('@opentelemetry/context-async-hooks');
    const { TracerProvider, SimpleSpanProcessor, InMemorySpanExporter } = require('@opentelemetry/sdk-trace');
    const exporter = new InMemorySpanExporter();
    const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });
    api.trace.setGlobalTracerProvider(provider);
    api.context.setGlobalContextManager(new AsyncLocalStorageContextManager().enable());
    new (require('@opentelemetry/instrumentation-http').HttpInstrumentation)(${options});
    require('http');
    const { KVClient } = require('quorumkv');
    const names = new Map();
    const inSpan = (name, task) =>
      provider.getTracer('shop').startActiveSpan(name, (span) => {
        names.set(span.spanContext().traceId, name);
        return task();
      });
    const list = () =>
      exporter.getFinishedSpans().map((span) => {
        const url = span.attributes['url.full'] ?? span.attributes['http.url'];
        return (names.get(span.spanContext().traceId) ?? 'none') + ' ' + url.replace('${url}', '');
      });
    const untilSpan = async (path) => {
      while (!list().some((line) => line.includes(path))) await require('node:timers/promises').setTimeout(10);
    };
    const kv = inSpan('creator', () => new KVClient('${url}', ${JSON.stringify(LONG_TIMEOUTS)}));
    ${code};
    await kv.close();
    return [...new Set(list())];`;
  return (await runProgram(program, {}, installed)) as string[];
}

for (const [name, packages] of Object.entries(TRACING)) {
  const installed = installOnce(packages.map((one) => `@opentelemetry/${one}`));

  test(`${name} exports no id of a session`, async (t) => {
    const code = `
      const store = require('quorumkv/session').fastifySessionStore(kv);
      await inSpan('login', () => require('node:util').promisify(store.get)('secret'))`;
    const spans = await trace(t, installed, code);
    t.deepEqual(
      spans.filter((line) => /login|secret/.test(line)),
      ['login /pipeline'],
    );
  });

  test(`${name} finds no request in the trace of another call`, async (t) => {
    const code = `
      // With one endpoint, the second read waits for the batch of the first.
      for (const key of ['first', 'second']) await inSpan(key, () => kv.get(key, { consistency: 'stale' }));
      await untilSpan('/cluster/members');
      const worker = inSpan('worker', () => kv.queue('q').work(() => {}));
      await untilSpan('/queue/poll');
      await worker.close();
      await Promise.all(Array.from({ length: 140 }, (_, at) => inSpan('p' + at, () => kv.count({ prefix: 'p' + at }))))`;
    const spans = await trace(t, installed, code);
    t.deepEqual(
      spans.filter((line) => /^(first|creator)/.test(line)),
      ['first /get?key=first&consistency=stale'],
    );
    t.deepEqual(
      spans.filter((line) => line.includes('/poll')),
      ['none /queue/poll?waitMs=1000'],
    );
    t.is(spans.filter((line) => /^(p\d+) .*prefix=\1&/.test(line)).length, 140);
  });

  test(`${name} exports nothing of the client with the filter of the manual`, async (t) => {
    const manual = readFileSync(path.join(ROOT, 'client/RULES.md'), 'utf8');
    const options = /new HttpInstrumentation\((\{.*?\n\})\)/s.exec(manual)![1];
    t.deepEqual(await trace(t, installed, `await kv.set('k', 'v')`, options), []);
  });
}
