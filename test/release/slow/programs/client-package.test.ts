/** The package as TypeScript users see it, with nothing but `lib: ES2022`. */

import { execFile } from 'node:child_process';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import test from 'ava';
import type { AbortSignalLike } from 'quorumkv-client';
import { consumer } from '../../../client/consumer.js';

const run = promisify(execFile);

test('its types compile under lib ES2022 without any others, library checks included', async (t) => {
  const directory = await consumer(t);
  const source = `
    import { KVClient, codecs, ConflictError, type KVEntry, type KVClientOptions } from 'quorumkv-client';
    interface User { name: string }
    const text = new KVClient(['http://localhost:8080']);
    const users = new KVClient({ endpoints: 'localhost:8080', codec: codecs.json<User>() });
    [text].push(new KVClient('h:1'), new KVClient('h:1', { codec: codecs.json<string>() }));
    void text.queue<User>('q').enqueue({ name: 'x' });
    export async function main(): Promise<string> {
      const value: string | undefined = await text.get('k', { consistency: 'stale', timeoutMs: 5 });
      const entry: KVEntry<User> | undefined = await users.getEntry('k');
      const { revision } = await users.set('k', { name: 'x' }, { ifAbsent: true });
      // @ts-expect-error the codec is for users
      await users.set('k', 'text');
      // @ts-expect-error there is no such option
      await text.set('k', 'v', { ttl: 5 });
      for await (const { key } of text.list({ prefix: 'a' })) void key;
      const members: number = (await text.cluster.status()).members.length;
      const options: KVClientOptions<Uint8Array> = { endpoints: 'h:1', codec: codecs.bytes, timeoutMs: undefined };
      await using other = new KVClient(options);
      const bytes: Uint8Array | undefined = await other.get('k');
      const many: (string | undefined)[] = await text.getMany(['a', 'b'] as const);
      const removed: number = await text.deletePrefix('a/');
      const done = await users.namespace('u/').atomic().check('a', null).set('a', { name: 'x' }).delete('b').commit();
      const result: string | readonly string[] = done.ok ? done.revision : done.failed;
      // @ts-expect-error there is a revision only when it was committed
      void done.revision;
      // @ts-expect-error a check needs a revision, or null
      users.atomic().check('a');
      for await (const event of users.watch({ prefix: 'u/' }, { fromRevision: '1' })) {
        if (event.type === 'put') void event.value.name;
        // @ts-expect-error a deletion has no value
        else void event.value;
      }
      // @ts-expect-error a watch needs a key or a prefix
      void text.watch({});
      await using lock = await text.lock('l', { ttlMs: 500, waitMs: 0 });
      const isLost: boolean = lock.signal.aborted;
      const change = await text.cluster.addMember({ id: 'n', raft: 'h:1', rpc: 'h:2', http: 'h:3' });
      const waitingFor: string | undefined = change.done ? undefined : change.waitingFor;
      void [many, removed, result, isLost, lock.token, waitingFor];
      const conflict = (error: unknown) => error instanceof ConflictError ? error.currentRevision : undefined;
      return [value, entry?.value.name, revision, members, bytes?.length, conflict(undefined)].join();
    }`;
  await writeFile(join(directory, 'main.mts'), source);
  const compilerOptions = {
    target: 'ES2022',
    lib: ['ES2022'],
    types: [],
    module: 'NodeNext',
    strict: true,
    exactOptionalPropertyTypes: true,
    skipLibCheck: false,
    noEmit: true,
  };
  await writeFile(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['main.mts'] }));
  const tsc = resolve('node_modules/typescript/bin/tsc');
  const output = await run(process.execPath, [tsc, '-p', directory]).then(
    () => '',
    (error: unknown) => (error as { stdout: string }).stdout,
  );
  t.is(output, '');
});

const output = async (tool: string, ...args: string[]) =>
  // It is built already: `npm pack` need not do so again.
  run(process.execPath, [resolve('node_modules', tool), ...args], {
    env: { ...process.env, npm_config_ignore_scripts: 'true' },
  }).then(
    () => '',
    (error: unknown) => {
      const { stdout, stderr } = error as { stdout: string; stderr: string };
      return stdout + stderr;
    },
  );

test('its types name no type parameter of Uint8Array, which TypeScript before 5.7 refuses', async (t) => {
  const directory = 'client/dist/types';
  const files = (await readdir(directory, { recursive: true })).filter((name) => name.endsWith('.d.ts'));
  t.true(files.length > 0);
  for (const name of files) t.notRegex(await readFile(join(directory, name), 'utf8'), /Uint8Array</, name);
});

// `test/real/packages.test.ts` installs the packages and uses them.
test('publint finds nothing', async (t) => {
  t.is(await output('publint/src/cli.js', 'client', '--strict'), '');
});

test('arethetypeswrong finds nothing', async (t) => {
  t.is(await output('@arethetypeswrong/cli/dist/index.js', '--pack', 'client'), '');
});

test('an AbortSignal of Node.js fits the option', (t) => {
  const signal: AbortSignalLike = new AbortController().signal;
  t.false(signal.aborted);
});
