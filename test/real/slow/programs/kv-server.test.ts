import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Agent, request, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { connect } from 'node:net';
import path from 'node:path';
import { json, text } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import test, { type ExecutionContext } from 'ava';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { certificates } from '../../../support/certificates.js';
import { WAIT_MS } from '../../../support/wait-for.js';
import {
  fileWith,
  kvServer,
  listening,
  ready,
  seedFile,
  temporaryDirectory,
} from '../../../server/process.js';

const STOP_MS = 5000;

/** A busy machine delays some stops, and a node that waits for something delays all. */
async function stopInTime(
  t: ExecutionContext,
  start: () => Promise<ReturnType<typeof kvServer>>,
  ...signals: NodeJS.Signals[]
): Promise<void> {
  for (const endMs = performance.now() + WAIT_MS; performance.now() < endMs;) {
    const server = await start();
    const stopMs = performance.now();
    for (const signal of signals) server.kill(signal);
    const { code, complaints } = await server.exit;
    t.is(code, 0, complaints.join('\n'));
    if (performance.now() - stopMs < STOP_MS) return;
  }
  t.fail(`no stop within ${STOP_MS} ms`);
}

const packageVersion = (JSON.parse(readFileSync('package.json', 'utf8')) as { version: string }).version;

test.serial('--check prints the effective settings and exits 0, without a data directory', async (t) => {
  const directory = temporaryDirectory(t);
  const { file, addresses } = await seedFile(directory);
  const { code, stdout, complaints } = await kvServer(t, ['--config', file, '--check']).exit;
  t.is(code, 0);
  t.deepEqual(complaints, []);
  t.regex(stdout, new RegExp(`httpAddr: ${addresses[0]}\\b`));
  t.regex(stdout, /electionTimeout:/);
});

test.serial('--check refuses what a start would refuse: a missing certificate', async (t) => {
  const { file } = await seedFile(temporaryDirectory(t), 'tls: { certFile: none.pem, keyFile: none.key }\n');
  const { code, stdout, complaints } = await kvServer(t, ['--config', file, '--check']).exit;
  t.is(code, 1);
  t.is(stdout, '');
  t.is(complaints.length, 1, complaints.join('\n'));
  t.regex(complaints[0]!, /tls\.certFile: can't read none\.pem/);
});

test.serial('--check succeeds even if its output is not read completely', async (t) => {
  const { file } = await seedFile(temporaryDirectory(t));
  const command = `"${process.execPath}" bin/kv-server.js --config "${file}" --check | true`;
  const shell = spawn('sh', ['-c', command], { stdio: ['ignore', 'ignore', 'pipe'] });
  t.is(await text(shell.stderr), '');
});

test.serial('--check warns of a certificate that expires soon', async (t) => {
  const { certFile, keyFile } = await certificates(t, { days: 3 });
  const { file } = await seedFile(
    temporaryDirectory(t),
    `tls: { certFile: ${certFile}, keyFile: ${keyFile} }\n`,
  );
  const { code, stdout, complaints } = await kvServer(t, ['--config', file, '--check']).exit;
  t.is(code, 0);
  t.regex(stdout, /^httpAddr: /m);
  t.regex(
    complaints.join('\n'),
    /^kv-server: warning: [^\n]*tls\.certFile expires on [^\n]*, in 2 days; [^\n]*$/,
  );
});

test.serial('--check warns of an election timeout with the wrong unit', async (t) => {
  const file = path.join(temporaryDirectory(t), 'node.yaml');
  writeFileSync(file, "raft: { nodeID: n1, electionTimeout: ['150s', '300s'] }\n");
  const { code, complaints } = await kvServer(t, ['--config', file, '--check']).exit;
  t.is(code, 0);
  t.regex(
    complaints.join('\n'),
    /^kv-server: warning: .*raft\.electionTimeout: .* for up to 5min; is the unit right/,
  );
});

test.serial('--help and --version exit 0', async (t) => {
  const help = await kvServer(t, ['--help']).exit;
  t.is(help.code, 0);
  t.regex(help.stdout, /--config <file>/);
  t.regex(help.stdout, /Exit codes:/);
  const version = await kvServer(t, ['--version']).exit;
  t.is(version.code, 0);
  t.is(version.stdout, `${packageVersion}\n`);
});

test.serial('the compiled modules run the program, too, as npm run dev needs it', async (t) => {
  const child = spawn(process.execPath, ['dist/server/main.js', '--version'], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  t.is(await text(child.stdout), `${packageVersion}\n`);
});

test.serial('an unknown option exits 1, with a suggestion', async (t) => {
  const { code, complaints } = await kvServer(t, ['--confg', 'x']).exit;
  t.is(code, 1);
  t.regex(complaints[0]!, /unknown option '--confg'/);
  t.regex(complaints.join('\n'), /--help/);
});

test.serial('an unexpected argument exits 1', async (t) => {
  t.is((await kvServer(t, ['serve']).exit).code, 1);
});

for (const extra of [[], ['--check']]) {
  test.serial(`an invalid file exits 1 with a line for each error ${extra.join('')}`, async (t) => {
    const file = fileWith(
      temporaryDirectory(t),
      'httpAdr: ":1"\nraft:\n  nodeID: -7\n  heartbeatInterval: never\n',
    );
    const { code, stdout, complaints } = await kvServer(t, ['--config', file, ...extra]).exit;
    t.is(code, 1);
    t.is(stdout, '');
    t.is(complaints.length, 3, complaints.join('\n'));
    for (const line of complaints) t.true(line.startsWith(`kv-server: ${file}:`), line);
    for (const key of ['httpAdr', 'raft.nodeID', 'raft.heartbeatInterval'])
      t.true(
        complaints.some((line) => line.includes(key)),
        key,
      );
  });
}

test.serial('a missing file exits 1', async (t) => {
  const file = path.join(temporaryDirectory(t), 'none.yaml');
  const { code, complaints } = await kvServer(t, ['--config', file]).exit;
  t.is(code, 1);
  t.is(complaints.length, 1);
  t.true(complaints[0]!.includes(file));
});

for (const [at, key] of ['httpAddr', 'rpcAddr', 'raft.bindAddr'].entries()) {
  test.serial(`a port in use exits 1 and names ${key}`, async (t) => {
    const taken = await listening();
    t.teardown(() => taken.close());
    const { file, addresses, dataDir } = await seedFile(temporaryDirectory(t));
    const there = `127.0.0.1:${(taken.address() as AddressInfo).port}`;
    const text = readFileSync(file, 'utf8').replaceAll(addresses[at] ?? '', there);
    const { code, complaints } = await kvServer(t, ['--config', fileWith(path.dirname(file), text)]).exit;
    t.is(code, 1);
    t.is(complaints.length, 1, complaints.join('\n'));
    t.true(complaints[0]!.includes(`${key}: can't listen on`), complaints[0]);
    t.false(existsSync(dataDir), 'the corrected configuration may have another id');
  });
}

test.serial('two spellings of one address exit 1 without a data directory', async (t) => {
  const { file, addresses, dataDir } = await seedFile(temporaryDirectory(t));
  const [http = '', rpc = ''] = addresses;
  const again = http.replace(/^(.*):/, '[::ffff:$1]:');
  const text = readFileSync(file, 'utf8').replaceAll(rpc, again);
  const { code, complaints } = await kvServer(t, ['--config', fileWith(path.dirname(file), text)]).exit;
  t.is(code, 1);
  t.regex(complaints.join('\n'), /can't listen on/);
  t.false(existsSync(dataDir));
});

test.serial('an address of another machine exits 1 with the reason', async (t) => {
  const options = ['--id', 'n1', '--listen', '192.0.2.1:9101', '--data-dir', temporaryDirectory(t)];
  const { code, complaints } = await kvServer(t, options).exit;
  t.is(code, 1);
  t.is(complaints.length, 1, complaints.join('\n'));
  t.regex(complaints[0]!, /192\.0\.2\.1:9101: this machine has no such address; listen on/);
});

test.serial('a single node serves, stops with 0, and keeps its data over a restart', async (t) => {
  const { file, url } = await seedFile(temporaryDirectory(t));
  const read = async (): Promise<unknown> => (await fetch(`${url}/get?key=k`)).json();
  const serve = async () => {
    const server = kvServer(t, ['--config', file]);
    await ready(url);
    const set = await fetch(`${url}/set`, { method: 'POST', body: JSON.stringify({ key: 'k', value: 'v' }) });
    t.is(set.status, 200);
    t.like(await read(), { key: 'k', value: 'v' });
    return server;
  };
  // One Ctrl-C may be two signals.
  await stopInTime(t, serve, 'SIGINT', 'SIGTERM');

  kvServer(t, ['--config', file]);
  await ready(url);
  t.like(await read(), { key: 'k', value: 'v' });
});

test.serial('a port chosen by the kernel is reported', async (t) => {
  const args = ['--id', 'n1', '--listen', '127.0.0.1:0', '--data-dir', temporaryDirectory(t)];
  const server = kvServer(t, args);
  await server.logs('n1 listens');
  server.kill('SIGTERM');
  const { stdout } = await server.exit;
  t.regex(
    stdout,
    /"address":"127\.0\.0\.1:([1-9]\d*)","msg":"the port of httpAddr, rpcAddr, raft\.bindAddr is \1"/,
  );
});

test.serial('SIGTERM under load answers every pending request, and exits 0', async (t) => {
  const { file, url } = await seedFile(temporaryDirectory(t));
  const server = kvServer(t, ['--config', file]);
  await ready(url);
  const agent = new Agent({ keepAlive: true });
  t.teardown(() => agent.destroy());
  const writeAll = (value: string) =>
    Array.from({ length: 8 }, (_, id) => {
      const sent = request(`${url}/set`, { method: 'POST', agent }).end(
        JSON.stringify({ key: `k${id}`, value }),
      );
      const answer = (once(sent, 'response') as Promise<[IncomingMessage]>).then(async ([response]) => ({
        status: response.statusCode,
        body: await json(response),
      }));
      return { written: once(sent, 'finish'), answer };
    });
  for (let round = 0; round < 25; round += 1)
    for (const { answer } of writeAll(String(round))) t.is((await answer).status, 200);

  // So each connection has a request when the signal arrives, however slow either process is.
  server.kill('SIGSTOP');
  const pending = writeAll('last');
  await Promise.all(pending.map(({ written }) => written));
  server.kill('SIGTERM');
  server.kill('SIGCONT');
  for (const answer of await Promise.all(pending.map((one) => one.answer)))
    if (answer.status !== 200)
      t.like(answer, { status: 503, body: { code: 'shutting-down', outcome: 'not-applied' } });
  const { code, complaints } = await server.exit;
  t.is(code, 0, complaints.join('\n'));
});

test.serial('SIGTERM ends a node even if its log is not read', async (t) => {
  const { file, url, addresses } = await seedFile(temporaryDirectory(t));
  writeFileSync(file, readFileSync(file, 'utf8').replace('logLevel: info', 'logLevel: debug'));
  // Nothing reads this pipe.
  const child = spawn(process.execPath, ['bin/kv-server.js', '--config', file], {
    stdio: ['ignore', 'pipe', 'ignore'],
  });
  const exit = once(child, 'exit');
  t.teardown(() => child.kill('SIGKILL'));
  await ready(url);
  const [host, port] = (addresses[0] ?? '').split(':');
  // Each logs a line with a stack trace: together more than the pipe and its reader buffer.
  for (let at = 0; at < 1000; at += 1) {
    const socket = connect({ host, port: Number(port) });
    socket.on('error', () => undefined);
    socket.end('no HTTP\r\n\r\n');
    const answered = once(socket.resume(), 'close').then(() => true);
    if (!(await Promise.race([answered, delay(2000, false)]))) break;
  }
  child.kill('SIGTERM');
  t.deepEqual(await Promise.race([exit, delay(WAIT_MS, 'it runs on', { ref: false })]), [0, null]);
});

test.serial('SIGHUP reloads the configuration, and an invalid one changes nothing', async (t) => {
  const { file, url } = await seedFile(temporaryDirectory(t));
  const plain = readFileSync(file, 'utf8');
  // As under nohup: there is no terminal to lose.
  const server = kvServer(t, ['--config', file]);
  await ready(url);
  const isAllowed = async (token: string): Promise<boolean> => {
    const response = await fetch(`${url}/status`, { headers: { Authorization: `Bearer ${token}` } });
    return response.ok;
  };
  const auth =
    'auth: { peerSecret: peers-0123456789, clients: [{ name: a, token: token-a-0123456789, rights: read }] }';
  t.true(await isAllowed('none'));
  writeFileSync(file, `${plain.replace('maxSnapshots: 5', 'maxSnapshots: 6')}${auth}\n`);
  server.kill('SIGHUP');
  await server.logs('raft.maxSnapshots: the new value takes effect after a restart');
  t.false(await isAllowed('none'));
  t.true(await isAllowed('token-a-0123456789'));

  writeFileSync(file, `${plain}auth: { clients: 7 }\n`);
  server.kill('SIGHUP');
  await server.logs('the configuration was not changed');
  t.true(await isAllowed('token-a-0123456789'));
  server.kill('SIGTERM');
  const { code, stdout } = await server.exit;
  t.is(code, 0);
  t.regex(stdout, /was not changed: [^"]*auth\.clients/);
  t.regex(stdout, /members without auth\.peerSecret are accepted for a limited time/);
});

const AUTH = "auth: { peerSecret: '${SECRET}', clients: [{ name: a, token: '${TOKEN}', rights: read }] }\n";
const OLD_SECRETS = { SECRET: 'peers-0123456789', TOKEN: 'old-token-0123456789' };

test.serial('SIGHUP reads the secrets of node.env, which systemd has put into the environment', async (t) => {
  const directory = temporaryDirectory(t);
  const { file, url } = await seedFile(directory, AUTH);
  fileWith(directory, `SECRET=${OLD_SECRETS.SECRET}\nTOKEN=${OLD_SECRETS.TOKEN}\n`, 'node.env');
  const server = kvServer(t, ['--config', file], OLD_SECRETS);
  await ready(url);
  fileWith(directory, 'SECRET=other-peers-0123456789\nTOKEN=new-token-0123456789\n', 'node.env');
  server.kill('SIGHUP');
  await server.logs('the configuration was reloaded');
  for (const [token, status] of [
    [OLD_SECRETS.TOKEN, 401],
    ['new-token-0123456789', 200],
  ] as const)
    t.like(await fetch(`${url}/status`, { headers: { Authorization: `Bearer ${token}` } }), { status });
  server.kill('SIGTERM');
  t.regex((await server.exit).stdout, /the previous auth\.peerSecret is still accepted/);
});

test.serial('SIGHUP names the settings that it cannot read anew', async (t) => {
  const { file, url } = await seedFile(temporaryDirectory(t), AUTH);
  const server = kvServer(t, ['--config', file], { ...OLD_SECRETS, KV_NODE_ID: 'node1' });
  await ready(url);
  server.kill('SIGHUP');
  await server.logs('was reloaded');
  server.kill('SIGTERM');
  t.regex(
    (await server.exit).stdout,
    /"level":40.*"auth\.peerSecret \(SECRET\), auth\.clients\[0\]\.token \(TOKEN\): not reloaded.*restart the node/,
  );
});

test.serial('a read-only data directory exits 2, and does not hang', async (t) => {
  const [address = ''] = await freeAddresses(1);
  const args = ['--id', 'n1', '--listen', address];
  const server = kvServer(t, [...args, '--data-dir', '/proc/quorumkv/n1']);
  const timer = setTimeout(() => server.kill('SIGKILL'), WAIT_MS);
  const { code, complaints } = await server.exit;
  clearTimeout(timer);
  t.is(code, 2, complaints.join('\n'));
  t.is(complaints.length, 1);
  t.regex(complaints[0]!, /raft\.dataDir must be a directory that this process can read and write/);
});

test.serial('an unreadable file of the data directory exits 2, and is named', async (t) => {
  const { file, dataDir } = await seedFile(temporaryDirectory(t));
  mkdirSync(path.join(dataDir, 'birthmark.json'), { recursive: true });
  const unread = await kvServer(t, ['--config', file]).exit;
  t.is(unread.code, 2, unread.complaints.join('\n'));
  t.regex(
    unread.complaints.join('\n'),
    /^[^\n]*data cannot be opened: EISDIR[^\n]*; raft\.dataDir must [^\n]*$/,
  );

  writeFileSync(path.join(dataDir, 'rejoin.json'), '{"folder": "set-as');
  const torn = await kvServer(t, ['--config', file]).exit;
  t.is(torn.code, 2, torn.complaints.join('\n'));
  t.regex(
    torn.complaints.join('\n'),
    /^[^\n]*rejoin\.json is damaged: start this node with an empty raft\.dataDir[^\n]*$/,
  );
});

test.serial('a data directory in use by a running node exits 2', async (t) => {
  const directory = temporaryDirectory(t);
  const { file, url, dataDir } = await seedFile(directory);
  kvServer(t, ['--config', file]);
  await ready(url);
  const [address = ''] = await freeAddresses(1);
  const second = kvServer(t, ['--id', 'node1', '--listen', address, '--data-dir', dataDir]);
  const { code, complaints } = await second.exit;
  t.is(code, 2, complaints.join('\n'));
  t.is(complaints.length, 1);
  t.regex(complaints[0]!, /in use by a running process/);
});

test.serial(
  'the data directory of another node, cluster or format, and one without its log, exit 2',
  async (t) => {
    const { file, url, dataDir } = await seedFile(temporaryDirectory(t));
    const first = kvServer(t, ['--config', file]);
    await ready(url);
    first.kill('SIGTERM');
    await first.exit;

    const [address = ''] = await freeAddresses(1);
    const other = await kvServer(t, ['--id', 'node2', '--listen', address, '--data-dir', dataDir]).exit;
    t.is(other.code, 2);
    t.is(other.complaints.length, 1);
    t.regex(other.complaints[0]!, /belongs to node node1, not node2/);

    const foreign = fileWith(
      path.dirname(file),
      `${readFileSync(file, 'utf8')}cluster: { name: other }\n`,
      'foreign.yaml',
    );
    const identity = path.join(dataDir, 'identity.json');
    const text = readFileSync(identity, 'utf8');
    const refusals: readonly (readonly [string, string, RegExp])[] = [
      [
        foreign,
        text,
        /belongs to cluster \S+, not other: [^\n]*use a different raft\.dataDir \(KV_DATA_DIR\)/,
      ],
      [file, text.replace(/"formatVersion": \d+/, '"formatVersion": 99'), /has format 99, .* up to \d\d/],
      [file, text.replace('node1', 'node7'), /identity\.json is damaged: its checksum/],
    ];
    for (const [config, content, message] of refusals) {
      writeFileSync(identity, content);
      const refused = await kvServer(t, ['--config', config]).exit;
      t.is(refused.code, 2);
      t.is(refused.complaints.length, 1);
      t.regex(refused.complaints[0]!, message);
    }
    writeFileSync(identity, text);

    rmSync(path.join(dataDir, 'log'), { recursive: true });
    rmSync(path.join(dataDir, 'state'), { recursive: true });
    const lost = await kvServer(t, ['--config', file]).exit;
    t.is(lost.code, 2);
    t.is(lost.complaints.length, 1);
    t.regex(
      lost.complaints[0]!,
      /the log ends with no entry, but entry \d+ of term \d+ had already been synced to it/,
    );
  },
);

test.serial('SIGTERM while waiting for peers exits 0, and the node reports what it waits for', async (t) => {
  const [own = '', other = ''] = await freeAddresses(2);
  const args = ['--id', 'n1', '--listen', own, '--data-dir', temporaryDirectory(t)];
  const peers = `n1=${own},n2=${other}`;
  const waitForPeers = async () => {
    const server = kvServer(t, [...args, '--peers', peers]);
    await server.logs('waiting for a peer');
    const url = `http://${own}`;
    t.regex(
      await (await fetch(`${url}/readyz`)).text(),
      /a new cluster needs every peer for its first start: n2/,
    );
    t.is((await fetch(`${url}/get?key=k`)).status, 503);
    t.is((await fetch(`${url}/livez`)).status, 200);
    return server;
  };
  await stopInTime(t, waitForPeers, 'SIGTERM');
});

test.serial(
  "nodes with different lists of peers don't start a cluster, report it, and start once the file is corrected",
  async (t) => {
    const directory = temporaryDirectory(t);
    // The address that is spelt differently.
    const [first = '', second = '', wrong = ''] = await freeAddresses(3, '127.0.0.1');
    const start = (id: string, address: string, other: string): ReturnType<typeof kvServer> =>
      kvServer(t, [
        ...['--id', id, '--listen', address, '--data-dir', path.join(directory, id)],
        ...['--peers', `${id}=${address},${other}`],
      ]);
    const n1 = start('n1', first, `n2=${second}`);
    // The same node under another name of its host: it is reached, yet the first entries would
    // differ.
    const n2 = start('n2', second, `n1=${first.replace('127.0.0.1', 'localhost')},n3=${wrong}`);
    await Promise.all([n1.logs('its cluster.peers differs'), n2.logs('its cluster.peers differs')]);
    const reason = await (await fetch(`http://${first}/readyz`)).text();
    t.regex(reason, /n2 .*cluster\.peers .*the same ids and addresses on every node.* kv restore/);
    n2.kill('SIGTERM');
    t.is((await n2.exit).code, 0);
    start('n2', second, `n1=${first}`);
    await Promise.all([first, second].map((address) => ready(`http://${address}`)));
  },
);

test.serial('nodes with only an id, a port and PEER_URLS form one cluster', async (t) => {
  const directory = temporaryDirectory(t);
  const addresses = await freeAddresses(3);
  addresses.forEach((address, at) => {
    const others = addresses.filter((other) => other !== address);
    kvServer(t, [], {
      NODE_ID: `n${at + 1}`,
      KV_HTTP_ADDR: address,
      PEER_URLS: others.map((other) => `http://${other}`).join(','),
      WAL_DIR: path.join(directory, `n${at + 1}`),
    });
  });
  await Promise.all(addresses.map((address) => ready(`http://${address}`)));
  const status: unknown = await (await fetch(`http://${addresses[0]}/cluster/members`)).json();
  t.like(status, { members: addresses.map((http) => ({ http, voter: true })) });
});
