/**
 * Credentials, in the built programs. They get no variable of this machine, and every source of
 * AWS's chain is switched off, or is a file or a server of the test.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import test, { type ExecutionContext } from 'ava';
import { fullBackupName } from '../../../../backup/names.js';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { s3Error } from '../../../../scripts/bench/systems/memory-s3.js';
import { directory } from '../../../apps/cli/kv.js';
import { load, refused } from '../../../configs/fixture.js';
import { waitFor } from '../../../support/wait-for.js';
import { listen, readSigner, startProxy, startS3 } from '../../../backup/s3.js';

const CHAIN = '--s3-credential-chain';

/** What STS, the agent of a pod, and the metadata service of an instance answer. */
function answerAsAws(url: string): string {
  const Expiration = new Date(Date.now() + 3_600_000).toISOString();
  const role = (AccessKeyId: string) =>
    JSON.stringify({ AccessKeyId, SecretAccessKey: 's', Token: 'token', Expiration });
  if (url === '/pod') return role('pod');
  if (url.endsWith('/security-credentials/name')) return role('instance');
  if (url.startsWith('/latest/')) return 'name';
  const key = `<AccessKeyId>web</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>token</SessionToken><Expiration>${Expiration}</Expiration>`;
  const action = 'AssumeRoleWithWebIdentity';
  return `<${action}Response><${action}Result><Credentials>${key}</Credentials></${action}Result></${action}Response>`;
}

async function setUp(t: ExecutionContext) {
  const [s3, home] = await Promise.all([startS3(t), directory(t)]);
  const { endpoint: aws } = await listen(t, ({ url }, response) => response.end(answerAsAws(url!)));
  const signers = new Set<string>();
  s3.intercept = (request, serve) => (signers.add(readSigner(request)), serve());
  const write = (name: string, content: string): string => {
    writeFileSync(path.join(home, name), content);
    return path.join(home, name);
  };
  const isolated = {
    HOME: home,
    AWS_CONFIG_FILE: write('config', ''),
    AWS_SHARED_CREDENTIALS_FILE: write('credentials', ''),
    AWS_ENDPOINT_URL: aws,
    AWS_ENDPOINT_URL_STS: aws,
    AWS_ENDPOINT_URL_S3: s3.endpoint,
    AWS_EC2_METADATA_SERVICE_ENDPOINT: aws,
    AWS_EC2_METADATA_DISABLED: 'true',
  };
  const start = (program: string, args: readonly string[], env: object) => {
    const child = spawn(process.execPath, [`bin/${program}.js`, ...args], { env: { ...isolated, ...env } });
    const exited = once(child, 'exit');
    t.teardown(async () => {
      child.kill('SIGKILL');
      await exited;
    });
    child.stdout.resume();
    return child;
  };
  /** Resolves with the error of `kv backups list`. */
  const list = (flags: readonly string[], env: object = {}): Promise<string> => {
    s3.objects.set(fullBackupName({ index: 1, term: 1, timeMs: 0 }), Buffer.of(1));
    return text(start('kv', ['backups', 'list', '--json', '--from', 's3://bucket', ...flags], env).stderr);
  };
  return { s3, aws, home, signers, write, start, list };
}

test.serial('S3: the error for missing credentials names the chain, which is not used unasked', async (t) => {
  const { aws, signers, list } = await setUp(t);
  const error = await list([], { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${aws}/pod` });
  t.regex(error, /no credentials .* backups\.s3\.credentialChain: true, or pass --s3-credential-chain to kv/);
  t.regex(await list([CHAIN]), /the AWS credential chain found no credentials for s3:\/\/bucket/);
  t.is(signers.size, 0);
});

test.serial(
  'S3: the chain finds the role of a pod, of an instance, and of a web identity behind a proxy',
  async (t) => {
    const [{ aws, signers, write, list }, proxy] = await Promise.all([setUp(t), startProxy(t)]);
    for (const env of [
      { AWS_CONTAINER_CREDENTIALS_FULL_URI: `${aws}/pod` },
      { AWS_EC2_METADATA_DISABLED: 'false' },
      {
        AWS_WEB_IDENTITY_TOKEN_FILE: write('token', 'signed'),
        AWS_ROLE_ARN: 'arn:aws:iam::123456789012:role/backups',
        HTTP_PROXY: proxy.url,
      },
    ])
      t.is(await list([CHAIN], env), '');
    t.deepEqual([...signers], ['pod:token', 'instance:token', 'web:token']);
    t.is(proxy.seen[0], `POST ${aws}/`);
  },
);

test.serial('S3: the chain reads a profile again when its key is refused', async (t) => {
  const { s3, write, list } = await setUp(t);
  const store = (key: string) =>
    write('credentials', `[backups]\naws_access_key_id=${key}\naws_secret_access_key=s\n`);
  store('old');
  const signers: string[] = [];
  s3.intercept = (request, serve) => {
    signers.push(readSigner(request));
    store('new');
    return signers.at(-1) === 'new' ? serve() : s3Error(403, 'InvalidAccessKeyId');
  };
  t.is(await list([CHAIN], { AWS_PROFILE: 'backups' }), '');
  t.deepEqual(signers.slice(0, 2), ['old', 'new']);
});

test.serial(
  'S3: a node signs with the token of ${AWS_ACCESS_KEY_ID}, and with a new key after a reload',
  async (t) => {
    const { home, signers, write, start } = await setUp(t);
    const [address] = await freeAddresses(1);
    const configure = (accessKeyId: string): string => {
      const raft = { nodeID: 'n1', bindAddr: address, dataDir: path.join(home, 'data') };
      const backups = { to: 's3://bucket', restore: 'never', s3: { accessKeyId, secretAccessKey: 's' } };
      return write('node.json', JSON.stringify({ rpcAddr: address, httpAddr: address, raft, backups }));
    };
    const env = { AWS_ACCESS_KEY_ID: 'temporary', AWS_SESSION_TOKEN: 'token' };
    const node = start('kv-server', ['--config', configure('${AWS_ACCESS_KEY_ID}')], env);
    await waitFor('a request to S3', () => signers.size > 0);
    configure('replaced');
    node.kill('SIGHUP');
    const writeUntilSigned = async (): Promise<boolean> => {
      await (
        await fetch(`http://${address}/set`, { method: 'POST', body: '{"key":"a","value":"b"}' })
      ).text();
      return signers.size > 1;
    };
    await waitFor('a request with the new key', writeUntilSigned);
    t.deepEqual([...signers], ['temporary:token', 'replaced']);
  },
);

test.serial('S3: the variables of a key come before AWS_PROFILE', async (t) => {
  const { signers, write, list } = await setUp(t);
  write('credentials', '[backups]\naws_access_key_id=profile\naws_secret_access_key=s\n');
  const env = { AWS_PROFILE: 'backups', AWS_ACCESS_KEY_ID: 'variable\n', AWS_SECRET_ACCESS_KEY: 's\n' };
  t.is(await list([CHAIN], env), '');
  t.deepEqual([...signers], ['variable']);
});

test.serial('S3: the error names the provider that has failed, and its reason', async (t) => {
  const { home, write, list } = await setUp(t);
  const { endpoint } = await listen(t, (_, response) => response.writeHead(403).end('{}'));
  const script = write('fail.sh', 'echo the vault is sealed >&2; exit 1');
  write('config', `[profile vault]\ncredential_process = /bin/sh ${script} hunter2\n`);
  const cases = [
    [
      { AWS_PROFILE: 'vault' },
      /bucket: the credential_process of profile vault: the command failed\. the vault is sealed/,
    ],
    [{ AWS_PROFILE: 'misspelt' }, /bucket: profile misspelt: /],
    [
      { AWS_WEB_IDENTITY_TOKEN_FILE: `${home}/none`, AWS_ROLE_ARN: 'role' },
      /bucket: the web identity: .*ENOENT/,
    ],
    [
      { AWS_CONTAINER_CREDENTIALS_FULL_URI: endpoint },
      /bucket: the container role: .*returned no credentials/,
    ],
  ] as const;
  await Promise.all(cases.map(async ([env, cause]) => t.regex(await list([CHAIN], env), cause)));
});

test('S3: a credential_process that hangs once is named, and the backups go on', async (t) => {
  const { home, signers, write, start } = await setUp(t);
  const key = JSON.stringify({ Version: 1, AccessKeyId: 'process', SecretAccessKey: 's' });
  // Its input ends only with the node.
  const script = write('hang.sh', `[ -e "$0.ran" ] || { : > "$0.ran"; read line; }; echo '${key}'`);
  write('config', `[default]\ncredential_process = /bin/sh ${script}\n`);
  const [address = ''] = await freeAddresses(1);
  const env = {
    KV_BACKUPS_TO: 's3://bucket',
    KV_BACKUPS_S3_CREDENTIAL_CHAIN: 'true',
    KV_BACKUPS_RESTORE: 'never',
  };
  const node = start('kv-server', ['--id', 'n1', '--listen', address, '--data-dir', `${home}/data`], env);
  let log = '';
  node.stdout.on('data', (chunk: Buffer) => (log += chunk.toString()));
  await waitFor('a request to S3', () => signers.has('process'), 60_000);
  t.regex(log, /the credential_process of profile default: no response for 10 s/);
});

test('S3: the settings name one source of credentials', (t) => {
  const file = (s3: string): string => `raft: { nodeID: n1 }\nbackups: { s3: { ${s3} } }`;
  t.true(load(t, file('credentialChain: true')).backups.s3.credentialChain);
  t.regex(
    refused(t, file('credentialChain: true, accessKeyId: a, secretAccessKey: b')).join(),
    /can't be combined with/,
  );
  t.regex(
    refused(t, file('sessionToken: hunter2')).join(),
    /sessionToken: also requires backups\.s3\.accessKeyId/,
  );
});
