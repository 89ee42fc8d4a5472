/** Walks the places where a user can give a secret, rightly or by mistake. None may show it. */

import { execFile } from 'node:child_process';
import { inspect } from 'node:util';
import test, { type ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { gatewaySettings } from '../../../apps/gateway/settings.js';
import { readKeyFile } from '../../../backup/restore/archive-access.js';
import { resolveAddress } from '../../../backup/targets/s3/address.js';
import { S3Requests } from '../../../backup/targets/s3/requests.js';
import { describeConfig } from '../../../configs/describe.js';
import { loadConfig, loadEmbeddedConfig, loadNodeConfig } from '../../../configs/load.js';
import { SETTINGS, variableOf } from '../../../configs/sources/variables.js';
import { readEncryptionKeys } from '../../../persistence/encryption/key-file.js';
import { initialStatus } from '../../../server/backups/backups.js';
import { startProxiedNode } from '../../client/proxied-node.js';
import { broken, problem, scripted } from '../../client/scripted-server.js';
import { fileWith } from '../../configs/fixture.js';
import { bySize, longTest } from '../../support/size.js';
import { kv } from './kv.js';

const SECRET = 's3cret-s3cret-s3cret';
const DIGITS = 73_573_573;
const KEY = String(DIGITS).repeat(8);
const SHOWN = new RegExp(`s3cret|${DIGITS}`);
const PEM = `-----BEGIN PRIVATE KEY-----\n${SECRET}\n-----END PRIVATE KEY-----`;

/** Addresses that every program refuses. Passwords are rarely escaped. */
const listUrls = (address: string): string[] => [
  `http://app:${SECRET}@${address}`,
  `https://${SECRET}@${address}`,
  `redis://:${SECRET}@${address}/0`,
  `app:${SECRET}@${address}`,
  ...['/', '@', '#', ',', "'", ' '].map((mark) => `http://app:${SECRET}${mark}${SECRET}@${address}`),
  `http://app:${SECRET.repeat(4)}@${address}`,
  `http://${address}/?token=${SECRET}`,
];

async function startBrokenServer(t: ExecutionContext): Promise<string> {
  return (await scripted(t, broken)).address;
}

/** An error as a logger prints it, with its fields and causes. Undefined if there is none. */
async function describeFailure(attempt: () => unknown): Promise<string | undefined> {
  try {
    await attempt();
    return undefined;
  } catch (error) {
    return inspect(error, { depth: Infinity, maxStringLength: Infinity });
  }
}

async function checkRefusals(t: ExecutionContext, attempts: readonly (() => unknown)[]): Promise<void> {
  for (const attempt of attempts) {
    const text = await describeFailure(attempt);
    t.not(text, undefined, String(attempt));
    t.deepEqual(
      text?.split('\n').filter((line) => SHOWN.test(line)),
      [],
    );
  }
}

test('the SDK shows no secret of its options', async (t) => {
  const address = await startBrokenServer(t);
  const refuses = await scripted(t, problem('unauthenticated'));
  const call = (options: object) => async () => {
    const defaults = { endpoints: address, auth: { token: SECRET }, retry: { attemptsMax: 1 } };
    const client = new KVClient({ ...defaults, ...options });
    t.teardown(() => client.close());
    t.notRegex(inspect(client, { depth: Infinity }), SHOWN);
    await client.get('k');
  };
  await checkRefusals(t, [
    ...listUrls(address).flatMap((url) => [
      call({ endpoints: url }),
      call({ endpoints: `${address},${url}` }),
    ]),
    call({ endpoints: [new URL(listUrls(address)[0]!)] }),
    call({ endpoints: [{ host: '127.0.0.1', password: SECRET }] }),
    call({ auth: SECRET }),
    call({ auth: { token: `Bearer ${SECRET}` } }),
    call({ auth: { token: () => `Bearer ${SECRET}` } }),
    call({ tls: { cert: PEM, key: PEM, passphrase: SECRET } }),
    call({ tls: { cert: '', key: PEM, passphrase: DIGITS } }),
    ...[true, false].flatMap((fastPath) => [
      call({ fastPath }),
      call({ fastPath, endpoints: refuses.address }),
    ]),
  ]);
});

longTest('the refusal of credentials in an endpoint names the place for a token', async (t) => {
  const url = `http://app:${SECRET}@${await startBrokenServer(t)}`;
  t.throws(() => new KVClient(url), { message: /"http:\/\/\*+@127[\d.:]+".* auth\.token/ });
  t.throws(() => gatewaySettings({ endpoints: url }, {}, '/'), { message: /@127.* KV_TOKEN/ });
  t.regex((await kv(t, url, ['status'])).stderr, /@127.* KV_TOKEN/);
});

longTest('no setting, variable or option that refuses a URL shows its password', async (t) => {
  const names = [...SETTINGS.map(variableOf), 'PEER_URLS', 'HTTP_PORT', 'GATEWAY_ADDR', 'KV_ENDPOINTS'];
  for (const url of listUrls(await startBrokenServer(t))) {
    const attempts = [
      // A node reports all of its problems at once, but only the first hundred.
      ...[names.slice(0, 60), names.slice(60)].map(
        (some) => () => loadConfig(undefined, Object.fromEntries(some.map((name) => [name, url]))),
      ),
      ...[{ listen: url }, { join: url }, { peers: url }, { peers: `n1=${url}` }, { dataDir: url }].map(
        (flags) => () => loadConfig(undefined, {}, flags),
      ),
      () => loadConfig(undefined, { PEER_URLS: url }),
      () => loadEmbeddedConfig({ httpAddr: url, cluster: { join: [url] }, backups: url }, {}, '/'),
      () => gatewaySettings({ endpoints: url }, {}, '/'),
      () => gatewaySettings({ listen: url }, {}, '/'),
    ];
    await checkRefusals(t, attempts);
  }
});

longTest('a mistake beside a secret does not show the secret', async (t) => {
  const values = [`“${SECRET}”`, `*${SECRET}`, `!${SECRET}`, `|${SECRET}`, `"a" ${SECRET}`, `"${SECRET}`];
  const files = [
    ...[...values, `\${PEER:${SECRET}}`, `${SECRET}!`].map((value) => `auth:\n  peerSecret: ${value}`),
    `auth: ${SECRET}`,
    `auth: { clients: [${SECRET}] }`,
    `auth: { clients: [{ name: a, rights: read, token:${SECRET} }] }`,
    `auth: { clients: [{ name: a token ${SECRET}, rights: read }] }`,
    `KV_PEER_SECRET=${SECRET}`,
    `tls: { keyFile: ${JSON.stringify(PEM)} }`,
    `tls: { keyFile: "${PEM.replaceAll('\n', ' ')}" }`,
  ];
  const lines = [
    `KV_PEER_SECRET="${SECRET}`,
    `KV_TOKEN=“${SECRET}”`,
    `KV_AUTH_CLIENTS=${SECRET}`,
    `KV_AUTH_CLIENTS=[{name: a, token: “${SECRET}”}]`,
  ];
  const readKeys = (encryption: object) => () =>
    readEncryptionKeys(loadEmbeddedConfig({ raft: { nodeID: 'n1' }, storage: { encryption } }, {}, '/'));
  await checkRefusals(t, [
    ...files.map((text) => () => loadConfig(fileWith(t, text), {}, { id: 'n1' })),
    ...lines.map((text) => () => loadNodeConfig({ envFile: fileWith(t, text), id: 'n1' }, {}, '/')),
    readKeys({ keyFile: KEY }),
    readKeys({ keyCommand: KEY }),
    () => readKeyFile(KEY),
  ]);
});

test('the effective settings and the status of the backups show no secret', (t) => {
  const settings = {
    raft: { nodeID: 'n1' },
    auth: { peerSecret: SECRET, clients: [{ name: 'a', token: `${SECRET}2`, rights: 'read' }] },
    storage: { encryption: { keyCommand: `VAULT_TOKEN=${SECRET} vault read key` } },
    backups: {
      to: `s3://bucket/kv?AWS_SECRET_ACCESS_KEY=${SECRET}`,
      s3: { accessKeyId: 'id', secretAccessKey: SECRET, sessionToken: SECRET },
    },
  };
  const config = loadEmbeddedConfig(settings, {}, '/');
  t.notRegex(describeConfig(config), SHOWN);
  t.notRegex(JSON.stringify(initialStatus('n1', config.backups)), SHOWN);
});

test('a backup target shows no secret of its address, its key or its proxy', async (t) => {
  const server = await startBrokenServer(t);
  const key = { accessKeyId: 'id', secretAccessKey: SECRET, sessionToken: SECRET };
  const send =
    (env: NodeJS.ProcessEnv, settings: object = {}, to = 's3://bucket/kv') =>
    () => {
      const all = { endpoint: `http://${server}`, region: '', pathStyle: true, ...key, ...settings };
      const requests = new S3Requests(resolveAddress(to, all, env), { idleMs: 60_000, retryDelaysMs: [] });
      return requests.send({ method: 'GET' }).finally(() => requests.close());
    };
  await checkRefusals(t, [
    send({}),
    send({}, {}, `s3://bucket/kv?AWS_SECRET_ACCESS_KEY=${SECRET}`),
    ...listUrls(server).map((url) => send({ AWS_ENDPOINT_URL: url }, { endpoint: '' })),
    ...['http', 'socks5'].map((scheme) => send({ HTTP_PROXY: `${scheme}://app:${SECRET}@${server}` })),
    send({ HTTPS_PROXY: `http://app:${SECRET}@${server}` }, { endpoint: `https://${server}` }),
    // It is no URL, so the chain fails before it asks a provider.
    send({ AWS_ENDPOINT_URL_STS: `http://app:${SECRET}/@${server}` }, { credentialChain: true }),
  ]);
});

longTest('kv shows no secret of its arguments', async (t) => {
  const { address } = await (await startProxiedNode(t)).serve();
  const bundle = fileWith(t, '', 'bundle.gz');
  const commands = [
    ...listUrls(address).flatMap((url) => [
      `status -e "${url}"`,
      `"${url}"`,
      `import "${url}"`,
      `backups list --from "${url}"`,
      `members add n2 --raft "${url}" --rpc "${url}" --http "${url}"`,
    ]),
    `import --from-etcd "etcd://app:${SECRET}/${SECRET}@${address}"`,
    `export --to-etcd "http://app:${SECRET}/${SECRET}@${address}"`,
    `debug bundle ${bundle} --profile app:${SECRET}@${await startBrokenServer(t)}`,
    `status --tokn=${SECRET}`,
    `status --token "Bearer ${SECRET}"`,
    `status --key="${PEM.replaceAll('\n', ' ')}"`,
    `auth users set a --password=${SECRET}`,
    `auth users set a --password ${SECRET}`,
  ];
  const { stdout, stderr } = await kv(t, address, [], commands.join('\n'));
  t.true(stderr.match(/^kv: /gm)!.length >= commands.length, stderr);
  t.notRegex(String(stdout) + stderr, SHOWN);
});

longTest('no program shows a secret in an error of usage', async (t) => {
  const programs = bySize({
    short: ['kv', 'kv-server'],
    long: ['kv', 'kv-server', 'kv-gateway', 'kv-manager'],
  });
  for (const program of programs) {
    const stderr = await new Promise<string>((resolve) => {
      const args = [`bin/${program}.js`, `--tokn=${SECRET}`];
      execFile(process.execPath, args, (_error, _stdout, text) => resolve(text));
    });
    t.regex(stderr, /^error: unknown option '--tokn=\*+'/);
  }
});
