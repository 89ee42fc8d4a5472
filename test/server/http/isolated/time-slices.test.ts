import type { RequestListener } from 'node:http';
import { setImmediate as nextTurn } from 'node:timers/promises';
import test from 'ava';
import { timeSliced, stringifyInSlices } from '../../../../server/http/time-slices.js';
import { waitFor } from '../../../support/wait-for.js';
import { rawConnection, startNode } from '../harness.js';

/** Keeps the event loop busy. */
function work(ms: number): void {
  const endMs = performance.now() + ms;
  while (performance.now() < endMs);
}

test.serial('long tasks alternate with other events, in order', async (t) => {
  const seen: (number | string)[] = [];
  const timer = setInterval(() => seen.push('timer'), 1);
  const all = Array.from({ length: 10 }, (_, at) =>
    timeSliced(() => {
      work(12);
      seen.push(at);
      return at;
    }),
  );
  t.deepEqual(await Promise.all(all.map((one) => Promise.resolve(one))), [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  clearInterval(timer);
  t.deepEqual(
    seen.filter((one) => one !== 'timer'),
    [0, 1, 2, 3, 4, 5, 6, 7, 8, 9],
  );
  t.true(seen.filter((one) => one === 'timer').length >= 7, seen.join(' '));
  await nextTurn();
  t.is(await timeSliced(() => 'again'), 'again');
});

test('a failure in a later turn rejects', async (t) => {
  const busy = timeSliced(() => work(12));
  await t.throwsAsync(Promise.resolve(timeSliced((): unknown => JSON.parse('{'))), {
    instanceOf: SyntaxError,
  });
  await busy;
});

test('JSON encoded in turns equals JSON.stringify', async (t) => {
  const long = `${'\u0000"\\é'.repeat(40_000)}${'\u{1f600}'.repeat(40_001)}x`;
  const body = {
    a: long,
    none: undefined,
    b: [1, null, { c: `y${long}`, d: {} }, []],
    [long]: true,
    e: 'short',
  };
  const made = await stringifyInSlices(() => ({ ...body, b: body.b.values() }));
  t.deepEqual(JSON.parse(made.toString()), JSON.parse(JSON.stringify(body)));
});

/** The first covers a connection's first request, the second its later ones. */
for (const [way, direct] of Object.entries({
  'new connections': () => false,
  'old connections': undefined,
})) {
  test.serial(`requests of many clients are started in many turns: ${way}`, async (t) => {
    let turn = 0;
    const started = new Map<number, number>();
    const listener: RequestListener = (_, response) => {
      started.set(turn, (started.get(turn) ?? 0) + 1);
      work(5);
      response.end('done');
    };
    const { port, server } = await startNode(t, { app: { listener, ...(direct && { direct }) } });
    let connections = 0;
    server.on('connection', () => (connections += 1));
    const clients = await Promise.all(Array.from({ length: 20 }, () => rawConnection(t, port)));
    await waitFor('all are connected', () => connections === 20);
    const counting = setInterval(() => (turn += 1), 1);
    for (const { socket } of clients) socket.write('GET /livez HTTP/1.1\r\nHost: x\r\n\r\n');
    await Promise.all(clients.map((client) => client.until(/done/)));
    clearInterval(counting);
    const most = Math.max(...started.values());
    t.true(most <= 8, `${most} of 20 in one turn`);
  });
}
