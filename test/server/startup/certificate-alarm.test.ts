import { rmSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { get } from 'node:https';
import { text } from 'node:stream/consumers';
import test from 'ava';
import { freeAddresses } from '../../../bench/systems/loopback.js';
import { KVClient } from 'quorumkv-client';
import { certificates } from '../../integration/certificates.js';
import { testNodes, type TestNode } from './nodes.js';

test('the alarm is about the certificate in use, not about the file', async (t) => {
  t.timeout(120_000);
  const [node] = (await testNodes(t, 1)) as readonly [TestNode];
  const [httpAddr = ''] = await freeAddresses(1);
  const { ca, certFile, keyFile } = await certificates(t, { days: 3 });
  node.settings = { httpAddr, tls: { certFile, keyFile } };
  node.start();
  const ask = async (pathname: string): Promise<string> => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get(`https://${httpAddr}${pathname}`, { ca, agent: false }, resolve).on('error', reject);
    });
    return text(response);
  };
  const client = new KVClient({ endpoints: httpAddr, timeoutMs: 30_000, tls: { ca } });
  t.teardown(() => client.close());
  await client.set('k', 'v');
  rmSync(certFile);
  t.regex(await ask('/cluster/alarms'), /"certificate-expires"/);
  t.regex(await ask('/metrics'), /certificate-expires/);
});
