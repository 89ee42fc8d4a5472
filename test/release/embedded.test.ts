/** Applications that embed nodes, from the packed package in an empty folder. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { createInterface } from 'node:readline';
import test, { type ExecutionContext } from 'ava';
import { ROOT } from '../../scripts/launcher/cluster.js';
import { freeAddresses } from '../../scripts/launcher/loopback.js';
import { shared } from '../support/shared-fixture.js';
import { installNode, NPM_INSTALL, pack, run, temporaryFolder } from '../real/programs.js';

const IMPORTS = {
  import: `import { startNode } from 'quorumkv/node';\nimport { createInterface } from 'node:readline';`,
  require: `const { startNode } = require('quorumkv/node');\nconst { createInterface } = require('node:readline');`,
};

/** Answers each line of its input with one line, and stops its node at the end of the input. */
const APPLICATION = `
async function main() {
  const node = await startNode(JSON.parse(process.argv[2]));
  const commands = {
    ready: () => node.ready().then(() => true),
    status: () => node.kv.cluster.status().then(({ term, leaderId }) => ({ term, leaderId })),
    increment: () => node.kv.increment('count'),
    uptime: () => Math.round(performance.now()),
    block() {
      for (const end = performance.now() + 5000; performance.now() < end; );
      return true;
    },
  };
  for await (const line of createInterface({ input: process.stdin }))
    console.log(JSON.stringify(await commands[line]()));
  await node.stop();
}
main();
`;

const TYPED = `
import { startNode, type EmbeddedNode } from 'quorumkv/node';
export const start = (): Promise<EmbeddedNode> => startNode({ raft: { nodeID: 'a', heartbeatInterval: '50ms' } }, { logger: console });
// @ts-expect-error
export const misspelt = () => startNode({ raft: { nodeID: 'a', datadir: 'data' } });
`;

const installed = shared(async (scope) => {
  const folder = temporaryFolder(scope);
  writeFileSync(path.join(folder, 'package.json'), '{}');
  await run(folder, [...NPM_INSTALL, await pack(scope, 'server')]);
  writeFileSync(path.join(folder, 'import.mjs'), IMPORTS.import + APPLICATION);
  writeFileSync(path.join(folder, 'require.cjs'), IMPORTS.require + APPLICATION);
  return folder;
});

function launch(t: ExecutionContext, [node = '', ...args]: readonly string[], cwd: string, settings: object) {
  const child = spawn(node, [...args, JSON.stringify(settings)], { cwd, stdio: ['pipe', 'pipe', 'inherit'] });
  const exited = once(child, 'exit');
  const kill = async (): Promise<void> => {
    child.kill('SIGKILL');
    await exited;
  };
  t.teardown(kill);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  return {
    kill,
    async ask(command: string): Promise<unknown> {
      child.stdin.write(`${command}\n`);
      return JSON.parse(String((await lines.next()).value));
    },
    /** Resolves with the exit code and the signal. */
    end(): Promise<unknown[]> {
      child.stdin.end();
      return exited;
    },
  };
}

const VARIANTS = [
  { version: '20', file: 'require.cjs' },
  { version: '24', file: 'import.mjs' },
  { version: '20', file: 'import.mjs' },
  { version: '24', file: 'require.cjs' },
];

for (const { version, file } of VARIANTS)
  test.serial(
    `three embedded instances outlive a blocked and a killed one: Node.js ${version}, ${file}`,
    async (t) => {
      const command = [
        path.join((await installNode(t, version)).bin, 'node'),
        path.join(await installed(), file),
      ];
      const cwd = temporaryFolder(t);

      const single = launch(t, command, cwd, { raft: { nodeID: 'single' } });
      t.is(await single.ask('increment'), 1);
      t.log(
        `a single node has served a write ${String(await single.ask('uptime'))} ms after its process began`,
      );
      t.deepEqual(await single.end(), [0, null]);

      const nodes = (await freeAddresses(3)).map((rpcAddr, at) => ({ id: `n${at}`, rpcAddr }));
      const instances = new Map(
        nodes.map(({ id }) => [id, launch(t, command, cwd, { raft: { nodeID: id }, nodes })]),
      );
      const all = [...instances.values()];
      await Promise.all(all.map((instance) => instance.ask('ready')));
      for (const [at, instance] of all.entries()) t.is(await instance.ask('increment'), at + 1);

      const before = (await all[0]?.ask('status')) as { readonly leaderId: string };
      const leader = instances.get(before.leaderId);
      if (leader === undefined) throw new Error(`there is no leader: ${JSON.stringify(before)}`);
      const others = all.filter((instance) => instance !== leader);
      const blocked = leader.ask('block');
      t.is(await others[0]?.ask('increment'), 4);
      await blocked;
      for (const instance of all) t.deepEqual(await instance.ask('status'), before);

      await leader.kill();
      for (const [at, instance] of others.entries()) t.is(await instance.ask('increment'), at + 5);
      for (const instance of others) t.deepEqual(await instance.end(), [0, null]);
    },
  );

test.serial('quorumkv/node has types, and loads where require takes no ES modules, as in Jest', async (t) => {
  const folder = await installed();
  for (const name of ['typed.mts', 'typed.cts']) writeFileSync(path.join(folder, name), TYPED);
  const options = [
    '--noEmit',
    '--strict',
    '--module',
    'nodenext',
    '--types',
    'node',
    '--typeRoots',
    path.join(ROOT, 'node_modules/@types'),
  ];
  await run(folder, [
    path.join(ROOT, 'node_modules/typescript-7/bin/tsc'),
    ...options,
    'typed.mts',
    'typed.cts',
  ]);

  const command = [process.execPath, '--no-experimental-require-module', path.join(folder, 'require.cjs')];
  const single = launch(t, command, temporaryFolder(t), { raft: { nodeID: 'single' } });
  t.is(await single.ask('increment'), 1);
  t.deepEqual(await single.end(), [0, null]);
});
