/** An application uses `quorumkv-client`, and its tests use the package `quorumkv`. */

import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../../../scripts/launcher/cluster.js';
import { shared } from '../../../support/shared-fixture.js';
import { pack, run, temporaryFolder } from '../../../real/programs.js';

const PACKAGES = { quorumkv: 'server', 'quorumkv-client': 'client' } as const;

/** Both packed packages, each with its own files. Their dependencies are this clone's. */
const project = shared(async (scope) => {
  const folder = temporaryFolder(scope);
  for (const [name, source] of Object.entries(PACKAGES)) {
    const target = path.join(folder, 'node_modules', name);
    mkdirSync(target, { recursive: true });
    await run(target, ['tar', '--extract', '--strip-components=1', '--file', await pack(scope, source)]);
    symlinkSync(path.join(ROOT, 'node_modules'), path.join(target, 'node_modules'));
  }
  symlinkSync(path.join(ROOT, 'node_modules/@types'), path.join(folder, 'node_modules/@types'));
  return folder;
});

const TYPED_PROGRAM = `
import * as small from 'quorumkv-client';
import * as large from 'quorumkv';
import type * as smallKeyv from 'quorumkv-client/keyv';
import type * as largeKeyv from 'quorumkv/keyv';
import { rateLimitStore } from 'quorumkv-client/rate-limit';
import { structured } from 'quorumkv-client/structured';
import { structured as largeStructured } from 'quorumkv/structured';
import { startNode } from 'quorumkv/node';
import { simulateCluster } from 'quorumkv/testing';

export async function main(own: small.KVClient, store: largeKeyv.KeyvQuorum) {
  const cluster = simulateCluster({ seed: 1 });
  const simulated: small.KVClient = cluster.client();
  const embedded: small.KVClient = (await startNode({ raft: { nodeID: 'a' } })).kv;
  const typed: small.KVClient<number> = cluster.client({ codec: small.codecs.json<number>() });
  const dates: small.KVClient<Date> = cluster.client({ codec: structured<Date>() });
  const codec: small.Codec<Date> = largeStructured<Date>();
  const text: { at: string } = small.codecs.json<{ at: Date }>().decode(new Uint8Array());
  const back: large.KVClient = own;
  const lock: small.Lock = await cluster.client().lock('a');
  const queue: small.Queue = cluster.client().queue('a');
  const keyv: smallKeyv.KeyvQuorum = store;
  const classes: typeof small = large;
  rateLimitStore(cluster.client());
  // @ts-expect-error Its values are strings.
  const wrong: small.KVClient<number> = cluster.client();
}`;

test.serial('the types of one package are assignable to those of the other', async (t) => {
  const folder = await project();
  const files = ['typed.mts', 'typed.cts'];
  for (const file of files) writeFileSync(path.join(folder, file), TYPED_PROGRAM);
  const options =
    '--module node16 --target es2022 --lib es2022 --strict --skipLibCheck --noEmit --types node';
  for (const compiler of ['typescript', 'typescript-7']) {
    const tsc = path.join(ROOT, 'node_modules', compiler, 'bin/tsc');
    t.is(await run(folder, [process.execPath, tsc, ...options.split(' '), ...files]), '');
  }
});

const CODES = {
  AbortedError: 'aborted',
  ClosedError: 'closed',
  CompactedError: 'revision-compacted',
  ConflictError: 'revision-mismatch',
  ForbiddenError: 'forbidden',
  InternalError: 'internal',
  InvalidArgumentError: 'invalid-argument',
  NoLeaderError: 'no-leader',
  RateLimitedError: 'rate-limited',
  SessionExpiredError: 'session-expired',
  TimeoutError: 'timeout',
  TooLargeError: 'too-large',
  UnauthorizedError: 'unauthenticated',
  UnavailableError: 'unavailable',
};

/** Prints which of the small package's classes each error is an instance of. */
const ERRORS_PROGRAM = `
(async () => {
  const [small, large] = [await load('quorumkv-client'), await load('quorumkv')];
  const names = Object.keys(small).filter((name) => name.endsWith('Error'));
  const classify = (error) => names.filter((name) => error instanceof small[name]).sort();
  const found = { UnrecoverableError: classify(new large.UnrecoverableError('no')) };
  for (const [name, code] of Object.entries(${JSON.stringify(CODES)}))
    found[name] = classify(new large[name]({ code, message: '', retryable: false, outcome: 'unknown' }));
  const conflict = (kv) => kv.set('a', '1', { ifRevision: '1' }).catch(classify);
  const cluster = (await load('quorumkv/testing')).simulateCluster({ seed: 1 });
  const simulated = await cluster.until(() => conflict(cluster.client()));
  const node = await (await load('quorumkv/node')).startNode({ raft: { nodeID: 'a' } }, { temporary: true });
  const embedded = await conflict(node.kv);
  await node.stop();
  class Declined extends small.UnrecoverableError {}
  const isSubclass = [new large.UnrecoverableError('no'), new Declined('no')].map((one) => one instanceof Declined);
  console.log(JSON.stringify({ count: names.length, found, simulated, embedded, isSubclass }));
})();`;

const LOADERS = {
  'errors.mjs': 'const load = (name) => import(name);',
  'errors.cjs': 'const load = require;',
};

for (const [file, loader] of Object.entries(LOADERS))
  test.serial(`instanceof works for every error class of the other package, in ${file}`, async (t) => {
    const folder = await project();
    writeFileSync(path.join(folder, file), loader + ERRORS_PROGRAM);
    // As under Jest, `require` then loads the CommonJS copies.
    const printed = await run(folder, [process.execPath, '--no-experimental-require-module', file]);
    const names = Object.keys(CODES);
    t.deepEqual(JSON.parse(printed.split('\n').at(-1)!), {
      count: names.length + ['KVError', 'UnrecoverableError'].length,
      found: {
        ...Object.fromEntries(names.map((name) => [name, [name, 'KVError'].sort()])),
        UnrecoverableError: ['UnrecoverableError'],
      },
      simulated: ['ConflictError', 'KVError'],
      embedded: ['ConflictError', 'KVError'],
      isSubclass: [false, true],
    });
  });
