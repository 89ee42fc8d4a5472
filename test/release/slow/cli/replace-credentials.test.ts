/** Follows `docs/operations/credentials.md` on the cluster of the production guide. */

import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { KVClient } from 'quorumkv-client';
import { COMPUTER, SERVERS } from '../../../docs/machines.js';
import { type Part, Reader } from '../../../docs/reader.js';
import { needs, program, TERMINAL } from '../../../support/needs.js';
import { type Scope, shared } from '../../../support/shared-fixture.js';
import { rest, WAIT_MS, waitFor } from '../../../support/wait-for.js';

const PAGE_MS_MAX = 600_000;
const test = needs(TERMINAL, program('curl'), program('openssl'));

const useCluster = shared(async (scope: Scope) => {
  const reader = new Reader(scope);
  await reader.follow('docs/operations/production.md', { until: '7. Check the backups' });
  return {
    reader,
    endpoints: (await reader.addresses.localize(await reader.run('echo $KV_ENDPOINTS'))).split(','),
    follow: (part: Part) => reader.follow('docs/operations/credentials.md', part),
    read: (name: string) =>
      readFileSync(reader.machines.resolve(COMPUTER, `home/cluster/${name}`), 'utf8').trim(),
  };
});

/** Runs `steps` while a new client, with the current `ca.pem`, writes. Counts its writes. */
async function countWritesDuring(steps: () => Promise<unknown>): Promise<number> {
  const { endpoints, read } = await useCluster();
  const access = { auth: { token: read('shop.token') }, tls: { ca: read('ca.pem') } };
  const client = new KVClient({ endpoints, timeoutMs: WAIT_MS, ...access });
  const done = new AbortController();
  const write = async (): Promise<number> => {
    let count = 0;
    for (; !done.signal.aborted; count++) await client.increment('shop/count').then(rest);
    return count;
  };
  const [count] = await Promise.all([write(), steps().finally(() => done.abort())]).finally(() =>
    client.close(),
  );
  return count;
}

test.serial('the CA is replaced without its key, and no write fails or is lost', async (t) => {
  t.timeout(PAGE_MS_MAX);
  const { reader, follow } = await useCluster();
  const switchNodes = '3. Switch the nodes to the new certificates';
  const removeOld = '4. Remove the old CA';
  // Open connections would hide a certificate that is refused. curl then exits with 60.
  const connectToEach = (ca: string) =>
    reader.run(
      `for url in \${KV_ENDPOINTS//,/ }; do curl -so /dev/null --cacert ${ca} $url/livez && echo 0 || echo $?; done`,
    );
  await reader.run('rm ca.key && cp ca.pem ~/old.pem');

  let count = await countWritesDuring(async () => {
    t.deepEqual(await follow({ until: switchNodes }), []);
    t.is(await connectToEach('ca.pem'), '0\n0\n0');
  });
  count += await countWritesDuring(async () => {
    t.deepEqual(await follow({ from: switchNodes, until: removeOld }), []);
    t.is(await connectToEach('ca.pem'), '0\n0\n0');
    t.is(await connectToEach('~/old.pem'), '60\n60\n60');
    t.deepEqual(await follow({ from: removeOld, until: 'Replace the admin token' }), []);
  });
  count += await countWritesDuring(async () => {
    for (const server of SERVERS) {
      t.is(await reader.run('grep -c BEGIN /etc/quorumkv/ca.pem', server), '1');
      await reader.run('systemctl restart quorumkv', server);
      await waitFor(`${server} is healthy`, () => reader.run('kv health check').then(() => true));
    }
  });
  t.is(await reader.run('kv get shop/count --output plain'), String(count));
  t.regex(await reader.run('kv certs renew ~/cluster'), /^Renewed the certificates/);
});

test.serial('a replaced admin token is refused by every node, and no added node gets it', async (t) => {
  t.timeout(PAGE_MS_MAX);
  const { reader, follow, read } = await useCluster();
  const digestToken = (): string => createHash('sha256').update(read('admin.token')).digest('hex');
  const leaked = digestToken();
  for (const words of ['shop $KV_TOKEN', 'admin 12345678'])
    await t.throwsAsync(reader.run(`kv auth tokens revoke ${words}`), {
      message: /of admin comes from auth\.clients and is still valid/,
    });
  t.deepEqual(await follow({ from: 'Replace the admin token' }), []);
  t.notRegex(await reader.run('kv init ~/cluster --add 10.0.0.4'), /old token/);
  t.true(read('node4/node.yaml').includes(digestToken()));
  t.false(read('node4/node.yaml').includes(leaked));

  await reader.run('openssl rand -hex 32 > admin.token');
  t.regex(await reader.run('kv init ~/cluster --add 10.0.0.5'), /node5 will accept the old token/);
});
