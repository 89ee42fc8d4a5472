/** Backups in a real S3 server, SeaweedFS. A proxy before it causes the faults of a network. */

import { randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { createServer, request, type IncomingMessage, type ServerResponse } from 'node:http';
import { createServer as createTlsServer, type ServerOptions } from 'node:https';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import test, { type ExecutionContext } from 'ava';
import { resolveAddress, type S3Settings } from '../../backup/targets/s3/address.js';
import { findElements } from '../../backup/targets/s3/messages.js';
import { S3Target, calculatePartBytes, type S3Limits } from '../../backup/targets/s3/s3-target.js';
import { readObject } from '../../backup/targets/target.js';
import { LOOPBACK_HOST, freePort } from '../../scripts/launcher/loopback.js';
import { BUCKET, startS3Server } from '../../scripts/bench/systems/seaweedfs.js';
import { listAll, streamed, testTarget } from '../support/contracts/target.js';
import { certificates } from '../support/certificates.js';
import { startCluster } from '../support/cluster.js';
import { shared } from '../support/shared-fixture.js';
import { waitFor } from '../support/wait-for.js';
import { loseCluster } from '../backup/restore/lost-cluster.js';
import { connect, runKv, waitUntilArchived } from '../backup/restore/steps.js';

const MIB = 1024 * 1024;
const LIMITS: S3Limits = { idleMs: 30_000, retryDelaysMs: [1, 1, 1], pageSize: 2 };

const server = shared(async (scope) => {
  const started = await startS3Server(tmpdir());
  scope.teardown(() => started.stop());
  return started;
});

async function open(
  t: ExecutionContext,
  settings: Partial<S3Settings> = {},
  { to = `s3://${BUCKET}/${randomUUID()}/größe +1 & <a>=(50%25)?`, limits = LIMITS } = {},
): Promise<S3Target> {
  const all = { ...(await server()).settings, pathStyle: 'auto', ...settings } as const;
  const target = new S3Target(resolveAddress(to, all, {}), limits);
  t.teardown(() => target.close());
  return target;
}

type Fault = 'none' | 'slow-down' | 'reset' | 'silence' | 'cut-body';

/** Resolves with its URL. */
async function startProxy(
  t: ExecutionContext,
  faultOf: (incoming: IncomingMessage) => Fault,
  tls?: ServerOptions,
) {
  const { endpoint } = (await server()).settings;
  const handle = (incoming: IncomingMessage, response: ServerResponse): void => {
    const fault = faultOf(incoming);
    if (fault === 'slow-down') incoming.resume().once('end', () => response.writeHead(503).end());
    else if (fault === 'reset') incoming.socket.destroy();
    else if (fault !== 'silence') {
      const { method, headers, url = '' } = incoming;
      const outgoing = request(endpoint + url, { method, headers, agent: false }, (answer) => {
        response.writeHead(answer.statusCode!, answer.headers);
        if (fault === 'none') answer.pipe(response);
        else answer.once('data', (chunk: Buffer) => response.write(chunk, () => response.socket?.end()));
      });
      incoming.pipe(outgoing.on('error', () => response.destroy()));
      response.once('close', () => outgoing.destroy());
    }
  };
  const proxy = (tls ? createTlsServer(tls, handle) : createServer(handle)).listen(
    await freePort(),
    LOOPBACK_HOST,
  );
  t.teardown(() => proxy.close().closeAllConnections());
  await once(proxy, 'listening');
  return `${tls ? 'https' : 'http'}://${LOOPBACK_HOST}:${(proxy.address() as AddressInfo).port}`;
}

async function countUnfinishedUploads(): Promise<number> {
  const { requests } = await server();
  const { root } = await requests.send({ method: 'GET', query: { uploads: '' } });
  return findElements(root, 'Upload').length;
}

testTarget({
  name: 'S3',
  open: (t) => open(t),
  openMissing: (t) => open(t, {}, { to: 's3://no-such-bucket' }),
});

test.serial('S3: each request is repeated after a refusal and after a broken connection', async (t) => {
  const faults = ['slow-down', 'reset', 'none'] as const;
  let requests = 0;
  const target = await open(t, { endpoint: await startProxy(t, () => faults[requests++ % 3]!) });
  const content = randomBytes(6 * MIB);
  await target.put('full/1', streamed(content));
  await target.putIfAbsent('marker', Buffer.of(1));
  t.deepEqual(await listAll(target, 'full/'), [{ name: 'full/1', bytes: content.length }]);
  t.true((await readObject(target, 'full/1'))?.equals(content));
  await target.delete(['full/1']);
  t.is(await target.get('full/1'), undefined);
});

test.serial('S3: a download continues where its connection broke', async (t) => {
  const ranges: (string | undefined)[] = [];
  const endpoint = await startProxy(t, ({ method, headers }) =>
    method === 'GET' && ranges.push(headers.range) <= 2 ? 'cut-body' : 'none',
  );
  const target = await open(t, { endpoint });
  const content = randomBytes(MIB);
  await target.put('full/1', content);
  t.true((await readObject(target, 'full/1'))?.equals(content));
  t.regex(String(ranges[2]), /^bytes=[1-9]\d*-$/);
});

test.serial('S3: a silent server fails a call at the time limit, or when it is cancelled', async (t) => {
  let requests = 0;
  const cancelled = new AbortController();
  const endpoint = await startProxy(t, ({ method }) => {
    if (method === 'PUT') cancelled.abort();
    else requests += 1;
    return 'silence';
  });
  const impatient = await open(t, { endpoint }, { limits: { ...LIMITS, idleMs: 200 } });
  await t.throwsAsync(impatient.get('marker'), { message: /no response for 0.2 s/ });
  await waitFor('all four attempts have arrived', () => requests === 4, 10_000);
  const patient = await open(t, { endpoint }, { limits: { ...LIMITS, idleMs: 3_600_000 } });
  await t.throwsAsync(patient.put('marker', Buffer.of(1), cancelled), { message: /aborted/ });
});

test.serial('S3: an upload that fails or is cancelled leaves no parts', async (t) => {
  const cancelled = new AbortController();
  let onSecondPart = (): Fault => 'slow-down';
  const endpoint = await startProxy(t, ({ url }) =>
    url!.includes('partNumber=2') ? onSecondPart() : 'none',
  );
  const target = await open(t, { endpoint });
  const content = Buffer.alloc(6 * MIB);
  await t.throwsAsync(target.put('full/1', content), { message: /the server returned 503$/ });
  t.is(await countUnfinishedUploads(), 0);

  let isStuck = false;
  onSecondPart = () => {
    isStuck = true;
    return 'silence';
  };
  const upload = t.throwsAsync(target.put('full/1', content, cancelled));
  await waitFor('the second part is sent', () => isStuck, 30_000);
  t.is(await countUnfinishedUploads(), 1);
  cancelled.abort();
  await upload;
  await waitFor('it is aborted', async () => (await countUnfinishedUploads()) === 0, 30_000);
});

test('S3: the parts of the largest object are within the limits of S3', (t) => {
  const bytes = 5 * 2 ** 40;
  t.true(bytes / calculatePartBytes(bytes) <= 10_000 && calculatePartBytes(bytes) <= 5 * 2 ** 30);
  t.is(calculatePartBytes(6 * MIB), 5 * MIB);
});

test.serial('S3: wrong or missing credentials are named at once, without the secret', async (t) => {
  let requests = 0;
  const endpoint = await startProxy(t, () => {
    requests += 1;
    return 'none';
  });
  const wrong = await open(t, { endpoint, secretAccessKey: 'hidden' });
  const { message } = await t.throwsAsync(wrong.get('marker'));
  t.regex(message, /SignatureDoesNotMatch: .*; check the access key/);
  t.notRegex(message, /hidden/);
  const anonymous = await open(t, { endpoint, accessKeyId: '', secretAccessKey: '' });
  await t.throwsAsync(anonymous.get('marker'), { message: /no credentials .* AWS_ACCESS_KEY_ID/ });
  t.is(requests, 1);
});

test.serial('S3: a node and kv use TLS, and trust a private authority only when told to', async (t) => {
  const { caFile, certFile, keyFile } = await certificates(t);
  const tls = { cert: readFileSync(certFile), key: readFileSync(keyFile) };
  const endpoint = await startProxy(t, () => 'none', tls);
  const untrusting = await open(t, { endpoint });
  await t.throwsAsync(untrusting.get('marker'), {
    message: /certificate; (.*--use-system-ca; )?set AWS_CA_BUNDLE or NODE_EXTRA_CA_CERTS/,
  });

  const env = { ...(await server()).env, AWS_ENDPOINT_URL_S3: endpoint, NODE_EXTRA_CA_CERTS: caFile };
  const backups = { to: `s3://${BUCKET}/tls`, s3: { endpoint } };
  const cluster = await startCluster(t, { nodes: 1, settings: { backups }, env: () => env });
  await waitUntilArchived(cluster, (await connect(t, cluster).set('key', 'value')).revision);
  const { stdout, stderr } = await runKv(t, ['backups', 'verify', '--from', backups.to], env);
  t.regex(stdout, /the archive is intact/, stderr);
});

test.serial('a lost cluster is restored from S3, to its end and to before a deletion', async (t) => {
  const s3 = await server();
  await loseCluster(t, { ...s3, settings: { to: `s3://${BUCKET}/cluster`, s3: s3.settings } });
});
