/** A scan over HTTP ends when its client has left, but not when that only stops sending. */

import { setTimeout as sleep } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { waitFor } from '../../support/wait-for.js';
import { rawConnection, startNode } from '../http/harness.js';
import { longTest } from '../../support/size.js';

/** Its transactions take steps until the test lets them end. */
async function startEndlessScan(t: ExecutionContext) {
  const { service, port } = await startNode(t);
  const scan = { state: 'none', mayEnd: false };
  const readTxn = service.readTxn.bind(service);
  service.readTxn = async (txn, consistency, context) => {
    scan.state = 'running';
    try {
      await context?.admitter?.read(async (meter) => {
        while (!scan.mayEnd) {
          await meter.waitToRead(1000);
          meter.count(await sleep(1, 1000), 0);
        }
      });
    } finally {
      scan.state = 'ended';
    }
    return readTxn(txn, consistency);
  };
  t.teardown(() => void (scan.mayEnd = true));
  const connection = await rawConnection(t, port);
  const body = JSON.stringify({ compares: [], then: [{ op: 'get', prefix: 'k' }] });
  connection.socket.write(
    `POST /txn HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Length: ${body.length}\r\n\r\n${body}`,
  );
  await waitFor('the scan', () => scan.state === 'running');
  return { connection, scan };
}

longTest('a scan ends when its client closes the connection', async (t) => {
  const { connection, scan } = await startEndlessScan(t);
  connection.socket.destroy();
  await t.notThrowsAsync(waitFor('its end', () => scan.state === 'ended'));
});

test('a client that only closes its sending side gets its answer', async (t) => {
  const { connection, scan } = await startEndlessScan(t);
  connection.socket.end();
  await connection.until(/100 Continue/);
  scan.mayEnd = true;
  t.regex(await connection.all, /^HTTP\/1.1 100 Continue\r\n\r\nHTTP\/1.1 200 OK/);
});
