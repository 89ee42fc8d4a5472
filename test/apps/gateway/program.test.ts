/** `kv-gateway` as a process. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { request } from 'node:https';
import type { TLSSocket } from 'node:tls';
import { LOOPBACK_HOST } from '../../../scripts/launcher/loopback.js';
import { certificates } from '../../support/certificates.js';
import { waitFor } from '../../support/wait-for.js';
import { longTest } from '../../support/size.js';
import { fakeNode } from './fake-node.js';

longTest('SIGHUP renews the certificate, and an invalid one changes nothing', async (t) => {
  const node = await fakeNode(t, (_, response) => response.end());
  const { ca, certFile, keyFile, renew } = await certificates(t);
  const options = [
    '--endpoints',
    node.address,
    '--listen',
    `${LOOPBACK_HOST}:0`,
    '--cert',
    certFile,
    '--key',
    keyFile,
  ];
  // As under nohup: without a terminal.
  const gateway = spawn(process.execPath, ['bin/kv-gateway.js', ...options], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.teardown(() => gateway.kill('SIGKILL'));
  let output = '';
  gateway.stdout.setEncoding('utf8').on('data', (text: string) => (output += text));
  const logged = async (text: string): Promise<void> => {
    while (!output.includes(text)) await once(gateway.stdout, 'data');
  };
  await logged('listening');
  const port = /"http":"[^"]*:(\d+)"/.exec(output)?.[1];
  const presented = async (): Promise<string | undefined> => {
    const outgoing = request({ host: LOOPBACK_HOST, port, path: '/livez', ca, agent: false }).end();
    const [response] = (await once(outgoing, 'response')) as [{ socket: TLSSocket; resume(): void }];
    response.resume();
    return response.socket.getPeerX509Certificate()?.toString().trim();
  };
  const first = await presented();
  const renewed = (await renew()).trim();
  gateway.kill('SIGHUP');
  await logged('reloaded the certificate');
  t.not(await presented(), first);
  t.is(await presented(), renewed);
  const unannounced = (await renew()).trim();
  await waitFor('a renewal without a signal', async () => (await presented()) === unannounced);
  writeFileSync(certFile, 'none');
  gateway.kill('SIGHUP');
  await logged('could not reload the certificate');
  t.is(await presented(), unannounced);
  gateway.kill('SIGTERM');
  t.deepEqual(await once(gateway, 'exit'), [0, null]);
});
