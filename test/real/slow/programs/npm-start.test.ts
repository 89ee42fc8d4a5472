/** The launcher behind `npm start`. */

import { spawn, spawnSync, type ChildProcessWithoutNullStreams } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test from 'ava';
import { parseAddress } from '../../../../configs/address.js';
import { freeAddresses } from '../../../../scripts/launcher/loopback.js';
import { Subprocess } from '../../../../scripts/launcher/subprocess.js';
import { WAIT_MS } from '../../../support/wait-for.js';

type Step = readonly [text: string, signal: NodeJS.Signals];

/** Sends each signal when its text has been printed. */
async function sendSignals(
  launcher: ChildProcessWithoutNullStreams,
  ...steps: readonly Step[]
): Promise<{ code: unknown; output: string }> {
  let output = '';
  let sent = 0;
  launcher.stdout.setEncoding('utf8').on('data', (part: string) => {
    output += part;
    const [text = '', signal] = steps[sent] ?? [];
    if (signal === undefined || !output.includes(text)) return;
    launcher.kill(signal);
    sent += 1;
  });
  const [code] = (await once(launcher, 'exit')) as unknown[];
  return { code, output };
}

test('a node that exits: its cause, and the command to start it again', async (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-launcher-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const [address = ''] = await freeAddresses(1);
  const file = path.join(folder, 'n1.json');
  const raft = { nodeID: 'n1', bindAddr: address };
  writeFileSync(file, JSON.stringify({ httpAddr: address, rpcAddr: address, raft }));
  // A file where the directory should be: the node can't start.
  const args = ['dist/scripts/cluster.js', file, '--data', file];
  const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8', timeout: 60_000 });
  t.is(status, 1);
  const command = `npx kv-server --config ${file} --data-dir ${path.join(file, 'n1')}`;
  t.true(stdout.includes(`To start it again: ${command}\n`), stdout);
  t.regex(stdout, /^n1 \| printing the log here, because its file can't be written/m);

  const data = path.join(folder, 'data');
  mkdirSync(data);
  writeFileSync(path.join(data, 'n1'), '');
  const logged = spawnSync(process.execPath, args.with(-1, data), { encoding: 'utf8', timeout: 60_000 });
  t.is(logged.status, 1);
  t.regex(
    logged.stdout,
    /^n1 \| kv-server: .*data.n1.*\nn1 exited unexpectedly: exit code 2.*\nIts log is \S+n1\.log/m,
  );
  t.notRegex(logged.stdout, /INFO|FATAL/);
});

test('custom files: the suggested commands reach their nodes; SIGHUP reloads, Ctrl-C ends with 0', async (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-launcher-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const [address = ''] = await freeAddresses(1);
  const file = path.join(folder, 'n1.json');
  const raft = { nodeID: 'n1', bindAddr: address, dataDir: path.join(folder, 'n1') };
  writeFileSync(file, JSON.stringify({ httpAddr: address, rpcAddr: address, raft }));
  const launcher = spawn(process.execPath, ['dist/scripts/cluster.js', file, '--logs'], { stdio: 'pipe' });
  t.teardown(() => launcher.kill('SIGTERM'));
  const { code, output } = await sendSignals(
    launcher,
    ['Ctrl-C stops', 'SIGHUP'],
    ['was reloaded', 'SIGINT'],
  );
  t.is(code, 0, output);
  t.true(output.includes(`  npx kv --endpoints ${address} status\n`), output);
  t.regex(output, /^ {2}n1: .* pid \d+$/m);
  t.regex(output, /^n1 \| .*INFO.*: ready/m);
});

test('a single node configured by the environment; Ctrl-C ends it', async (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-launcher-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const [rpc, raft] = await freeAddresses(2);
  // With HTTP_PORT, the node listens on every interface, so the port must be free on all of them.
  const [address = ''] = await freeAddresses(1, '0.0.0.0');
  const port = address.slice(address.lastIndexOf(':') + 1);
  const paths = { KV_RPC_ADDR: rpc, KV_RAFT_ADDR: raft, KV_DATA_DIR: folder };
  const env = { ...process.env, ...paths, NODE_ID: 'lone', HTTP_PORT: port };
  const launcher = spawn(process.execPath, ['dist/scripts/cluster.js'], { stdio: 'pipe', env });
  t.teardown(() => launcher.kill('SIGTERM'));
  const { code, output } = await sendSignals(launcher, ['"msg":"ready"', 'SIGINT']);
  t.is(code, 0, output);
  t.true(output.includes('"node":"lone"'), output);
});

test('if a port of the shipped files is taken, the nodes take others; a second start is refused', async (t) => {
  const cwd = mkdtempSync(path.join(tmpdir(), 'quorumkv-launcher-'));
  t.teardown(() => rmSync(cwd, { recursive: true, force: true }));
  const addresses = await freeAddresses(3);
  const nodes = addresses.map((rpcAddr, at) => ({ id: `node${at + 1}`, rpcAddr }));
  mkdirSync(path.join(cwd, 'configs'));
  nodes.forEach(({ id }, at) => {
    const file = path.join(cwd, `configs/config${at + 1}.yaml`);
    writeFileSync(file, JSON.stringify({ raft: { nodeID: id }, nodes }));
  });
  const occupant = createServer().listen(parseAddress(addresses[0]!));
  t.teardown(() => occupant.close());
  await once(occupant, 'listening');

  const command = [process.execPath, path.resolve('dist/scripts/cluster.js')];
  let output = '';
  const launcher = new Subprocess(command, { cwd, onLine: (line) => (output += `${line}\n`) });
  t.teardown(async () => {
    await launcher.stop(WAIT_MS);
  });
  await launcher.waitUntil('the cluster is up', () => output.includes('Ctrl-C stops'), WAIT_MS);
  t.true(output.includes(`${addresses[0]} is taken`), output);
  // On a busy machine, the launcher says what it waits for. The nodes' logs never come in between.
  t.regex(
    output,
    /^Starting node1, node2, node3 \.\.\.\n(node\d is not ready yet: .*\n)*\nThe cluster is up/m,
  );
  t.regex(readFileSync(path.join(cwd, 'data/node1.log'), 'utf8'), /"level":30/);
  const [, endpoints = ''] = /npx kv --endpoints (\S+) status/.exec(output) ?? [];
  t.not(endpoints, addresses[0]);
  t.is((await fetch(`http://${endpoints}/readyz`)).status, 200);

  const second = new Subprocess([...command, '--fresh'], { cwd });
  t.is((await second.ended).code, 1);
  t.regex(second.lastLines(), /An earlier `npm start` may still be running/);
  t.true(existsSync(path.join(cwd, 'data/node1/identity.json')));
});
