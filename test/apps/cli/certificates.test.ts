/** What `kv` reports about certificates that it does not accept. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { failureOf, readTlsOptions } from '../../../apps/cli/context.js';
import { startNode } from '../../server/http/harness.js';
import { type CertificateOptions, certificates } from '../../support/certificates.js';
import { longTest } from '../../support/size.js';
import { kv } from './kv.js';

/** The errors of a command that uses the SDK, and of two that contact a node directly. */
async function errorsOf(
  t: ExecutionContext,
  options: CertificateOptions,
  isTrusted: boolean,
): Promise<readonly string[]> {
  const { ca, caFile, certFile, keyFile } = await certificates(t, options);
  const server = createServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.teardown(() => server.close());
  const endpoint = `https://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const client = new KVClient({
    endpoints: endpoint,
    retry: { attemptsMax: 1 },
    ...(isTrusted && { tls: { ca } }),
  });
  t.teardown(() => client.close());
  const { text } = failureOf(await t.throwsAsync(client.get('k')));
  const option = isTrusted ? ['--ca', caFile] : [];
  const asked = [
    ['events', 'list'],
    ['backup', 'never.snap'],
  ].map((command) => kv(t, endpoint, [...command, ...option]));
  return [text, ...(await Promise.all(asked)).map(({ stderr }) => stderr)];
}

longTest('a certificate of an unknown authority: the error names --ca', async (t) => {
  for (const error of await errorsOf(t, {}, false)) {
    // Later releases of Node.js add a hint of their own in between.
    t.regex(error, /unable to verify the first certificate;.* CA certificate with --ca\n$/);
    t.notRegex(error, /nodes? running|tls\.ca/);
  }
});

longTest('an expired certificate or CA: the error says to renew it', async (t) => {
  const errors = [...(await errorsOf(t, { days: -1 }, true)), ...(await errorsOf(t, { caDays: -1 }, true))];
  for (const error of errors) {
    t.regex(
      error,
      /certificate has expired; .*the CA in --ca or the node's certificate.*: .*kv certs renew\n$/,
    );
    t.notRegex(error, /nodes? running/);
  }
});

longTest('a file without a certificate is not accepted as an authority', async (t) => {
  const { keyFile } = await certificates(t);
  const { code, stderr } = await kv(t, 'https://127.0.0.1:1', ['get', 'k', '--ca', keyFile]);
  t.is(code, 1);
  t.is(stderr, `kv: --ca: ${keyFile} contains no PEM certificate\n`);
});

longTest('--ca is refused with an http:// endpoint', async (t) => {
  const { caFile } = await certificates(t);
  const { url } = await startNode(t);
  const { code, stderr } = await kv(t, url, ['get', 'k', '--ca', caFile]);
  t.not(code, 0);
  t.regex(stderr, /use https when TLS is configured/);
});

test('a certificate and a key that are swapped are named by their option', async (t) => {
  const { certFile, keyFile } = await certificates(t);
  t.throws(() => readTlsOptions('--etcd-', { ca: undefined, cert: keyFile, key: certFile }), {
    message: /^--etcd-key contains no private key/,
  });
});
