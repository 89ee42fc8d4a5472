/** Commands that do as they are told, but warn that it may not be what was meant. */

import { writeFileSync } from 'node:fs';
import path from 'node:path';
import type { ExecutionContext } from 'ava';
import { KVClient } from 'quorumkv-client';
import { bySize, longTest } from '../../../support/size.js';
import { directory, kv } from '../kv.js';
import { TOKEN, startScene } from './scene.js';

async function start(t: ExecutionContext) {
  const scene = await startScene(t);
  const run = async (...lines: string[]) =>
    (await kv(t, scene.node.url, ['--token', TOKEN], lines.join('\n'))).stderr;
  return { ...scene, run };
}

longTest('a revert of the last revision of an import names the --to that undoes all of it', async (t) => {
  const { node, client, write, read, deny, run } = await start(t);
  await node.service.setDate();
  await client.keepHistory('c/');
  await write({ 'c/slow/A': '1' });
  await node.service.pass(10_000);
  await write({ 'c/slow/B': '1' }, { 'c/shared/A': '1' });
  const other = new KVClient({ endpoints: node.url, auth: { token: await deny('d/') }, timeoutMs: 60_000 });
  t.teardown(() => other.close());
  await other.set('c/shared/B', '1');
  // Two deploys that share a key are no series, wherever that key stands in the first.
  await write({ 'c/twice/A': '1', 'c/twice/B': '1', 'c/twice/C': '1' });
  await write({ 'c/twice/B': '2' });
  const folder = await directory(t);
  const imports = ['good', 'bad'].map((value) => {
    const file = path.join(folder, `${value}.jsonl`);
    const lines = Array.from({ length: 30 }, (_, at) => JSON.stringify({ key: `c/prod/${at}`, value }));
    writeFileSync(file, lines.join('\n'));
    return `import '${file}' --concurrency 8`;
  });
  const reverts = ['slow', 'shared', 'twice', 'prod'].map((name) => `revert --prefix c/${name}/ --yes`);
  const stderr = await run(...imports, ...reverts);
  const commands = stderr.match(/(?<=the same author .*: kv ).*/g) ?? [];
  t.regex(commands.join(), /^revert --prefix c\/prod\/ --to \d+$/, stderr);
  t.true(Object.values(await read('c/prod/')).includes('bad'));
  await run(`${commands[0]} --yes`);
  t.deepEqual(
    Object.values(await read('c/prod/')),
    Array.from({ length: 30 }, () => 'good'),
  );
});

longTest('a plan that overwrites an expiring key warns, and prints no undo', async (t) => {
  const { client, write, read, run } = await start(t);
  await client.set('c/A', 'old', { ttlMs: 600_000 });
  await write({ 'd/A': 'new', 'd/B': 'new' });
  const stderr = await run('apply c/ --from d/ --dry-run', 'apply c/ --from d/ --yes');
  t.regex(stderr, /^(kv: these keys will lose their expiry.*: c\/A\n){2}$/);
  t.deepEqual(await read('c/'), { 'c/A': 'new', 'c/B': 'new' });
});

longTest('an undo warns of the keys that a later deploy has set or deleted again', async (t) => {
  const { write, read, run } = await start(t);
  const before = { 'c/A': '1', 'c/B': '1', 'c/C': '1', 'c/D': '1', 'c/E': '1' };
  await write(before);
  const deploy = await write({ 'c/A': '2', 'c/B': null, 'c/C': '2', 'c/D': '2', 'c/E': null });
  await write({ 'c/A': '1', 'c/B': '1', 'c/C': '1' });
  await write({ 'c/A': '2', 'c/B': null });
  const stderr = await run(`revert --prefix c/ --revision ${deploy} --yes`);
  t.regex(stderr, /^kv: this also undoes later changes.*: c\/A, c\/B\nkv: to undo this/);
  t.deepEqual(await read('c/'), before);
});

longTest('set stores the line break of a piped line, and warns of it', async (t) => {
  const { node, client } = await startScene(t);
  const inputs = ['hunter\n', 'two\nlines\n', 'hunter\r\n', 'plain', '\xff\n'];
  for (const input of inputs.slice(0, bySize({ short: 1, long: inputs.length }))) {
    const bytes = Buffer.from(input, 'latin1');
    const { code, stderr } = await kv(t, node.url, ['--token', TOKEN, 'set', 'K', '-'], bytes);
    t.is(code, 0);
    t.is(stderr.includes('ends in a line break'), input.startsWith('hunter'));
    t.notRegex(stderr, /hunter/);
    t.deepEqual(Buffer.from((await client.get('K'))!), bytes);
  }
});
