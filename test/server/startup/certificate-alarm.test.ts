import { rmSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { freeAddresses } from '../../../scripts/launcher/loopback.js';
import { KVClient } from 'quorumkv-client';
import { certificates } from '../../support/certificates.js';
import { longTest } from '../../support/size.js';
import { peersOf, testNodes, type TestNode } from './nodes.js';

async function ask(address: string, ca: string, pathname: string): Promise<string> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    get(`https://${address}${pathname}`, { ca, agent: false }, resolve).on('error', reject);
  });
  return text(response);
}

longTest('the alarm is about the certificate and the CAs in use, not about the files', async (t) => {
  const [node] = (await testNodes(t, 1)) as readonly [TestNode];
  const [httpAddr = ''] = await freeAddresses(1);
  const { ca, caFile, certFile, keyFile } = await certificates(t, { days: 3, caDays: 5 });
  const { caFile: clientCaFile } = await certificates(t, { caDays: -1 });
  node.settings = { httpAddr, tls: { certFile, keyFile, caFile, clientCaFile } };
  node.start();
  const client = new KVClient({ endpoints: httpAddr, timeoutMs: 30_000, tls: { ca } });
  t.teardown(() => client.close());
  await client.set('k', 'v');
  rmSync(certFile);
  const alarms = await ask(httpAddr, ca, '/cluster/alarms');
  t.regex(alarms, /"certificate-expires","level":"warning"/);
  t.regex(
    alarms,
    /certificate on n1 expires .* tls\.caFile on n1 expires .* tls\.clientCaFile on n1 expired/,
  );
  t.regex(alarms, /kv certs renew/);
  t.regex(await ask(httpAddr, ca, '/metrics'), /certificate-expires/);
});

longTest('a node also reports the alarms about the certificates of the others', async (t) => {
  const nodes = await testNodes(t, 2);
  const { ca, caFile, certFile, keyFile } = await certificates(t, { days: 3 });
  for (const node of nodes) {
    node.settings = { tls: { caFile, certFile, keyFile } };
    node.start(peersOf(nodes));
  }
  // The nodes have to start, and the other one has only a second for each answer.
  let alarms = '';
  while (!alarms.includes('certificate-expires:n1')) {
    await delay(50);
    alarms = await ask(nodes[1]!.address, ca, '/cluster/alarms').catch(String);
  }
  t.deepEqual(alarms.match(/certificate-expires:\w+/g), ['certificate-expires:n1', 'certificate-expires:n2']);
});
