/** S3 behind proxies, private authorities and paths, and the quirks of other servers. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import test, { type ExecutionContext } from 'ava';
import fc from 'fast-check';
import { findProxy } from '../../backup/targets/s3/agent.js';
import { readObject, type Target } from '../../backup/targets/target.js';
import { s3Error } from '../../scripts/bench/systems/memory-s3.js';
import { listAll } from '../support/contracts/target.js';
import { certificates } from '../support/certificates.js';
import { longTest } from '../support/size.js';
import { listen, openS3, startProxy, startS3 } from './s3.js';

const LARGE = Buffer.alloc(6 * 2 ** 20, 'large');

async function storeAndRead(t: ExecutionContext, target: Target): Promise<void> {
  await target.put('log/a b', Buffer.from('content'));
  t.is(String(await readObject(target, 'log/a b')), 'content');
  t.deepEqual(await listAll(target, 'log/'), [{ name: 'log/a b', bytes: 7 }]);
}

async function startSecureS3(t: ExecutionContext) {
  const { caFile, certFile, keyFile } = await certificates(t);
  const s3 = await startS3(t, { tls: { cert: readFileSync(certFile), key: readFileSync(keyFile) } });
  return { s3, keyFile, env: { AWS_CA_BUNDLE: caFile } };
}

test('S3: an endpoint may have a path, but is told not to name the bucket', async (t) => {
  const s3 = await startS3(t, { root: '/storage/v1/s3' });
  await storeAndRead(t, openS3(t, s3));
  await storeAndRead(t, openS3(t, { endpoint: `${s3.endpoint}/` }));
  await t.throwsAsync(listAll(openS3(t, { endpoint: `${s3.endpoint}/bucket` }), 'log/'), {
    message: /remove the bucket from the endpoint$/,
  });
});

test('S3: AWS_CA_BUNDLE names a private authority', async (t) => {
  const { s3, env, keyFile } = await startSecureS3(t);
  await t.throwsAsync(openS3(t, s3).get('a'), { message: /set AWS_CA_BUNDLE/ });
  await storeAndRead(t, openS3(t, s3, env));
  for (const AWS_CA_BUNDLE of [keyFile, `${keyFile}.missing`])
    await t.throwsAsync(openS3(t, s3, { AWS_CA_BUNDLE }).get('a'), {
      message: /^AWS_CA_BUNDLE: .* is not a/,
    });
});

longTest('S3: requests share a tunnel through HTTPS_PROXY, and still check the certificate', async (t) => {
  const [{ s3, env }, proxy] = await Promise.all([startSecureS3(t), startProxy(t)]);
  await storeAndRead(t, openS3(t, s3, { ...env, HTTPS_PROXY: proxy.url }));
  const { host, hostname } = new URL(s3.endpoint);
  await storeAndRead(t, openS3(t, s3, { ...env, HTTPS_PROXY: proxy.url, NO_PROXY: `other, ${hostname}` }));
  t.deepEqual(proxy.seen, [`CONNECT ${host}`]);

  await t.throwsAsync(openS3(t, s3, { HTTPS_PROXY: proxy.url }).get('a'), { message: /set AWS_CA_BUNDLE/ });
  const misnamed = { endpoint: s3.endpoint.replace(hostname, 'localhost') };
  await t.throwsAsync(openS3(t, misnamed, { ...env, HTTPS_PROXY: proxy.url }).get('a'), {
    message: /does not match certificate/,
  });
  const refused = openS3(t, s3, { ...env, HTTPS_PROXY: proxy.url.replace('p%40ss', 'hunter2') });
  await t.throwsAsync(refused.get('a'), { message: /through the proxy [\d.:]+: the proxy returned 407$/ });
});

test('S3: an endpoint without TLS is reached through HTTP_PROXY', async (t) => {
  const [s3, proxy] = await Promise.all([startS3(t), startProxy(t)]);
  await storeAndRead(t, openS3(t, s3, { http_proxy: proxy.url.replace('http://', '') }));
  t.like(proxy.seen, { length: 3, 0: `PUT ${s3.endpoint}/bucket/log/a%20b` });
});

test('S3: a call that waits for a silent proxy can be cancelled, and leaves no connection', async (t) => {
  const { server, endpoint } = await listen(t, () => undefined);
  const target = openS3(t, { endpoint: endpoint.replace('http', 'https') }, { HTTPS_PROXY: endpoint });
  const cancelled = new AbortController();
  const call = t.throwsAsync(target.get('a', cancelled), { message: /aborted/ });
  const [, socket] = (await once(server, 'connect')) as [unknown, Socket];
  cancelled.abort();
  await call;
  target.close();
  await once(socket.resume(), 'end');
  socket.destroy();
});

test('S3: NO_PROXY takes domains, addresses, ports and subnets', (t) => {
  const isDirect = (url: string, NO_PROXY: string): boolean =>
    findProxy(new URL(url), { HTTPS_PROXY: 'proxy.test:3128', NO_PROXY }) === undefined;
  for (const list of ['*', 'corp.test', '.corp.test', '*.CORP.test', 'a,s3.corp.test:443', 'a corp.test:443'])
    t.true(isDirect('https://s3.corp.test', list), list);
  for (const list of ['', ',', 'orp.test', 's3.corp.test:9000', '10.0.0.0/8', '10.0.0.0/99'])
    t.false(isDirect('https://s3.corp.test', list), list);
  t.true(isDirect('https://10.1.2.3:9000', '10.0.0.0/8'));
  t.false(isDirect('https://10.1.2.3', '2.3,10.1.3.0/24'));
  t.true(isDirect('https://[fd00::1]', 'fd00::1') && isDirect('https://[fd00::1]', 'fd00::/8'));
  fc.assert(
    fc.property(fc.string(), (other) => isDirect('https://s3.corp.test', `${other},corp.test`)),
    { seed: 54 },
  );
  t.throws(() => findProxy(new URL('https://s3.test'), { HTTPS_PROXY: 'socks5://me:hunter2@proxy.test' }), {
    message: 'HTTPS_PROXY is not an HTTP proxy URL; use http://host:port, or add s3.test to NO_PROXY',
  });
});

test('S3: a server that answers If-None-Match with 400 NotImplemented, as OSS does, gets a plain write', async (t) => {
  const s3 = await startS3(t);
  s3.intercept = ({ headers }, serve) =>
    headers['if-none-match'] ? s3Error(400, 'NotImplemented') : serve();
  const target = openS3(t, s3);
  for (const text of ['one', 'two']) await target.putIfAbsent('marker', Buffer.from(text));
  t.is(String(await readObject(target, 'marker')), 'one');
});

longTest(
  'S3: NoSuchUpload for the repeated end of an upload, as MinIO sends it, is no failure if the object is stored',
  async (t) => {
    const s3 = await startS3(t);
    s3.intercept = ({ method, url }, serve) => {
      if (method !== 'POST' || !url!.includes('uploadId')) return serve();
      if (url!.includes('lost')) return s3Error(404, 'NoSuchUpload');
      const reply = serve();
      return reply.status === 200 ? undefined : reply;
    };
    const target = openS3(t, s3);
    await target.put('full/stored', LARGE);
    t.true(s3.objects.get('full/stored')?.equals(LARGE));
    await t.throwsAsync(target.put('full/lost', LARGE), { message: /NoSuchUpload/ });
  },
);

test('S3: a page that has only delete markers counts as progress', async (t) => {
  const s3 = await startS3(t);
  for (let at = 0; at < 2500; at += 1) s3.objects.set(`log/${at}`, null);
  let pages = 0;
  for await (const { name } of openS3(t, s3).list('log/', { progress: () => void (pages += 1) }))
    t.fail(name);
  t.is(pages, 3);
});
