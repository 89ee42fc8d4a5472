/** The directory target, and S3 without a real server, which `test/release/backups.test.ts` has. */

import { mkdirSync, readdirSync, rmSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import type { RequestListener } from 'node:http';
import path from 'node:path';
import test, { type ExecutionContext } from 'ava';
import { DirectoryTarget } from '../../backup/targets/directory-target.js';
import { resolveAddress } from '../../backup/targets/s3/address.js';
import { configuredCredentials } from '../../backup/targets/s3/credentials.js';
import { signRequest } from '../../backup/targets/s3/messages.js';
import type { S3Target } from '../../backup/targets/s3/s3-target.js';
import { readObject } from '../../backup/targets/target.js';
import { directory } from '../apps/cli/kv.js';
import { listAll, testTarget } from '../support/contracts/target.js';
import { KEY, listen, openS3 } from './s3.js';

testTarget({
  name: 'a directory',
  open: async (t) => new DirectoryTarget(await directory(t)),
  openMissing: async (t) => new DirectoryTarget(path.join(await directory(t), 'missing')),
});

const UNSET = { endpoint: '', region: '', accessKeyId: '', secretAccessKey: '', pathStyle: 'auto' } as const;
const ENV = {
  AWS_REGION: 'eu-west-1',
  AWS_ACCESS_KEY_ID: 'id',
  AWS_SECRET_ACCESS_KEY: 'secret\r',
  AWS_SESSION_TOKEN: 'token',
};
const TEMPORARY_KEY = { ...KEY, sessionToken: 'token' };

test('S3: what the settings leave open comes from the variables of AWS', async (t) => {
  const address = resolveAddress('s3://bucket//a/b/', UNSET, ENV);
  t.deepEqual(await configuredCredentials(address).get(), TEMPORARY_KEY);
  t.like(address, {
    location: 's3://bucket/a/b',
    prefix: 'a/b/',
    endpoint: { href: 'https://s3.eu-west-1.amazonaws.com/' },
    pathStyle: false,
  });
  const settings = { ...UNSET, region: 'here', accessKeyId: 'own', secretAccessKey: 'key' };
  const own = resolveAddress('s3://bucket', settings, { ...ENV, AWS_ENDPOINT_URL: 'http://127.0.0.1:1' });
  t.like(own, {
    location: 's3://bucket',
    prefix: '',
    region: 'here',
    endpoint: { port: '1' },
    pathStyle: true,
  });
  t.deepEqual(await configuredCredentials(own).get(), { accessKeyId: 'own', secretAccessKey: 'key' });
});

test('S3: an endpoint that is more or less than a server is refused, and not shown', (t) => {
  for (const endpoint of ['127.0.0.1:1', 'http://me:hidden@127.0.0.1:1', 'http://127.0.0.1:1/?hidden']) {
    const { message } = t.throws(() => resolveAddress('s3://bucket', { ...UNSET, endpoint }, {}));
    t.regex(message, /is not a server URL/);
    t.notRegex(message, /hidden/);
  }
});

test('S3: a request names the bucket in its host or path, and signs a session token', (t) => {
  const sign = (to: string) =>
    signRequest(resolveAddress(to, UNSET, ENV), { method: 'GET', key: 'a b/c+ä' }, TEMPORARY_KEY);
  const host = 's3.eu-west-1.amazonaws.com';
  t.like(sign('s3://bucket'), {
    hostname: `bucket.${host}`,
    path: '/a%20b/c%2B%C3%A4',
    headers: { Host: `bucket.${host}`, 'X-Amz-Security-Token': 'token' },
  });
  t.like(sign('s3://with.dot'), { hostname: host, path: '/with.dot/a%20b/c%2B%C3%A4' });
  t.regex(
    JSON.stringify(sign('s3://bucket').headers),
    /eu-west-1\/s3\/.*SignedHeaders=\S*x-amz-security-token/,
  );
});

async function openMock(t: ExecutionContext, listener: RequestListener): Promise<S3Target> {
  return openS3(t, await listen(t, listener));
}

test('S3: the page of another server is an error, not an empty archive', async (t) => {
  const target = await openMock(t, (_, response) => response.end('<html>Welcome</html>'));
  await t.throwsAsync(listAll(target, 'log/'), { message: /is not an S3 response; check the endpoint$/ });
});

test('S3: an upload fails if its end is refused with the status 200', async (t) => {
  const target = await openMock(t, (request, response) => {
    const begun = '<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>';
    const refused =
      '  <?xml version="1.0"?><Error><Code>InternalError</Code><Message>Sorry.</Message></Error>';
    const answer = request.url!.includes('uploads') ? begun : refused;
    request.resume().once('end', () => response.end(request.method === 'POST' ? answer : ''));
  });
  await t.throwsAsync(target.put('a', Buffer.alloc(6 * 2 ** 20)), { message: /InternalError: Sorry$/ });
});

test('S3: a broken download fails if the server can only send the whole object', async (t) => {
  const target = await openMock(t, ({ headers }, response) => {
    response.setHeader('Content-Length', 4);
    if (headers.range === undefined) response.write('ab', () => response.socket?.end());
    else response.end('abcd');
  });
  await t.throwsAsync(readObject(target, 'a'), { message: /did not resume the object at byte 2$/ });
});

test('a directory whose volume has gone since the last write gets no object', async (t) => {
  const target = new DirectoryTarget(await directory(t));
  await target.put('first', Buffer.from('1'));
  rmSync(target.location, { recursive: true });
  mkdirSync(target.location);
  await t.throwsAsync(target.put('second', Buffer.from('2')), { message: /mount it again/ });
  t.deepEqual(readdirSync(target.location), []);
});

test('a directory that goes during a write is named as the cause', async (t) => {
  const target = new DirectoryTarget(await directory(t));
  async function* chunks(): AsyncGenerator<Buffer> {
    yield Buffer.from('1');
    await rm(target.location, { recursive: true });
  }
  await t.throwsAsync(target.put('log/first', { chunks: chunks(), bytes: 1 }), {
    message: `the directory ${target.location} does not exist`,
  });
});
