/** `examples/kv_client.py`, while responses, sessions, streams and leaders are lost. */

import type { ExecutionContext } from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import { Subprocess } from '../../scripts/launcher/subprocess.js';
import { startProxiedNode } from '../client/proxied-node.js';
import { problem, scripted, type Step } from '../client/scripted-server.js';
import { blocksOf, readPage } from '../docs/blocks.js';
import { startCluster } from '../support/cluster.js';
import { needs, program } from '../support/needs.js';
import { WAIT_MS } from '../support/wait-for.js';

const test = needs(program('python3')).serial;

/** `-S` leaves only the standard library. */
function startPython(t: ExecutionContext, endpoints: readonly string[], source: string) {
  const lines: string[] = [];
  const python = new Subprocess(['python3', '-BSu', '-c', `from kv_client import *\n${source}`], {
    cwd: `${ROOT}/examples`,
    env: { ...process.env, KV_ENDPOINTS: endpoints.join() },
    onLine: (line, stream) => {
      if (stream === 'stdout') lines.push(line);
    },
  });
  t.teardown(async () => {
    await python.kill();
  });
  return {
    lines,
    printed: (line: string) => python.waitUntil(`it prints ${line}`, () => lines.includes(line), WAIT_MS),
    resume: () => python.child.stdin!.write('\n'),
    async finish(): Promise<string[]> {
      t.is((await python.ended).code, 0, python.lastLines());
      return lines;
    },
  };
}

test('the Python client is short, and its example in the README runs', async (t) => {
  t.true(readPage('examples/kv_client.py').trimEnd().split('\n').length <= 150);
  const node = await startProxiedNode(t);
  const { text } = blocksOf(readPage('examples/README.md')).find(({ language }) => language === 'python')!;
  // Newer releases of Node.js end a line of output at U+2028, so Python prints it as an escape.
  const escape = 'import sys; sys.stdout.reconfigure(encoding="ascii", errors="backslashreplace")';
  const python = startPython(t, [(await node.serve()).address], `${escape}\n${text}`);
  await python.printed('1');
  await node.put('visits', 'Ü\u2028');
  await python.printed(String.raw`put \xdc\u2028`);
});

const INLINE_QUERY = `
with Client() as kv:
    print(len(kv.call("GET", "/kv?prefix=users/", limit=5)["entries"]))
    print(kv.write("DELETE", "/delete?key=users/a%26b")["deleted"])
`;

test('the Python client accepts a query in the path', async (t) => {
  const node = await startProxiedNode(t);
  await node.put('users/a&b', 'Ada');
  const python = startPython(t, [(await node.serve()).address], INLINE_QUERY);
  t.deepEqual(await python.finish(), ['1', 'True']);
});

const INCREMENTS = `
with Client() as kv:
    for _ in range(4):
        try:
            print(kv.write("POST", "/increment", {"key": "n", "max": 2})["counter"])
        except KVError as error:
            print(error.code, error.outcome)
`;

test('the Python client applies a write once, and repeats none whose session is gone', async (t) => {
  const node = await startProxiedNode(t);
  const badGateway: Step = (response) => void response.writeHead(502).end('<html>');
  const server = await node.serve(
    ...[node.loseResponse, badGateway, problem('no-leader'), node.step],
    // An idle session has expired, so the write moves to a new one.
    ...[problem('session-expired'), node.step],
    node.step,
    ...[node.loseResponse, problem('session-expired')],
  );
  const lines = await startPython(t, [...(await freeAddresses(1)), server.address], INCREMENTS).finish();
  t.deepEqual(lines, ['1', '2', 'out-of-bounds not-applied', 'session-expired unknown']);
  t.is(server.openings.length, 2);
  t.true(server.seen.every(({ headers }) => headers['kv-cluster'] !== undefined));
});

test('the Python watch resumes after its last complete event, and reports lost history', async (t) => {
  const put = (id: string) => `id: ${id}\nevent: put\ndata: {"key":"${id}"}\n`;
  const stream =
    (text: string): Step =>
    (response) =>
      void response.writeHead(200, { 'content-type': 'text/event-stream' }).end(text);
  const server = await scripted(
    t,
    stream(': progress\nid: 7.0\n\n: keepalive leader\n\n'),
    stream(`${put('8.1')}\n${put('8.2')}`),
    stream(`${put('8.2')}\nid: 9.0\nevent: cut-off\ndata: {}\n\nid: 1`),
    problem('revision-compacted'),
  );
  const source = `
try:
    for event in Client().watch(prefix=""):
        print(event["key"], event["id"])
except KVError as error:
    print(error.code)`;
  t.deepEqual(await startPython(t, [server.address], source).finish(), [
    '8.1 8.1',
    '8.2 8.2',
    'revision-compacted',
  ]);
  t.deepEqual(
    server.seen.map(({ lastEventId }) => lastEventId),
    [undefined, '7.0', '8.1', '9.0'],
  );
});

/** Four threads count until the test sends a line, while a watch follows them. */
const COUNTERS = `
import threading
kv, counted, stop = Client(retry_seconds=${WAIT_MS / 1000}), [], threading.Event()
start = int(kv.write("POST", "/set", {"key": "n", "value": "0"})["revision"]) + 1

def count():
    while not stop.is_set():
        counted.append(kv.write("POST", "/increment", {"key": "n"})["counter"])

def control():
    threads = [threading.Thread(target=count) for _ in range(4)]
    for thread in threads:
        thread.start()
    input()
    stop.set()
    for thread in threads:
        thread.join()
    kv.write("DELETE", "/delete", key="n")

threading.Thread(target=control).start()
for event in kv.watch(key="n", fromRevision=start):
    if event["type"] == "delete":
        break
    print(event["value"])
print(*sorted(counted))
`;

test('the Python client counts and watches exactly through a killed leader', async (t) => {
  const cluster = await startCluster(t);
  const leader = await cluster.leader();
  const python = startPython(t, [cluster.url(leader), ...cluster.urls], COUNTERS);
  await python.printed('50');
  await cluster.kill9(leader);
  await cluster.leader();
  await python.printed(String(python.lines.length + 50));
  python.resume();
  const watched = await python.finish();
  const counted = watched.pop()!.split(' ');
  t.deepEqual(
    counted,
    Array.from(counted, (_, at) => String(at + 1)),
  );
  t.deepEqual(watched, counted);
});
