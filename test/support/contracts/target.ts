/** What every target of backups must do. */

import { randomBytes } from 'node:crypto';
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { ArchiveError } from '../../../backup/errors.js';
import { readObject, type StoredObject, type Target } from '../../../backup/targets/target.js';

const UNAVAILABLE = { instanceOf: ArchiveError };

export interface TargetKind {
  readonly name: string;
  /** An empty target, which ends with the test. */
  readonly open: (t: ExecutionContext) => Promise<Target>;
  /** One whose directory or bucket does not exist. */
  readonly openMissing: (t: ExecutionContext) => Promise<Target>;
}

export async function listAll(target: Target, folder: string, after?: string): Promise<StoredObject[]> {
  const objects: StoredObject[] = [];
  for await (const object of target.list(folder, { after })) objects.push(object);
  return objects;
}

/** In chunks whose size divides no part. */
export function streamed(content: Buffer, chunkBytes = 700_001) {
  const chunks = Array.from({ length: Math.ceil(content.length / chunkBytes) }, (_, at) =>
    content.subarray(at * chunkBytes, (at + 1) * chunkBytes),
  );
  return { bytes: content.length, chunks: Readable.from(chunks) };
}

export function testTarget({ name, open, openMissing }: TargetKind): void {
  test.serial(`${name}: an object is read as it was written, replaced, and deleted`, async (t) => {
    const target = await open(t);
    t.is(await target.get('log/a'), undefined);
    for (const content of [randomBytes(1000), Buffer.alloc(0), Buffer.of(0, 255)]) {
      await target.put('log/a', content);
      t.deepEqual(await readObject(target, 'log/a'), content);
    }
    await target.put('log/a', streamed(Buffer.from('in two chunks'), 7));
    t.deepEqual(await readObject(target, 'log/a'), Buffer.from('in two chunks'));
    await target.delete(['log/a', 'log/never']);
    t.is(await target.get('log/a'), undefined);
    t.deepEqual(await listAll(target, 'log/'), []);
  });

  test.serial(`${name}: an object is moved to another folder`, async (t) => {
    const target = await open(t);
    await target.put('log/0/a', Buffer.from('content'));
    await target.move('log/0/a', 'merged/0/a');
    t.is(String(await readObject(target, 'merged/0/a')), 'content');
    await t.throwsAsync(target.move('log/0/a', 'merged/0/a'), UNAVAILABLE);
    t.deepEqual(await listAll(target, ''), [{ name: 'merged/0/a', bytes: 7 }]);
  });

  test.serial(`${name}: of concurrent calls of putIfAbsent, one wins for good`, async (t) => {
    const target = await open(t);
    await Promise.all(['one', 'two'].map((text) => target.putIfAbsent('marker', Buffer.from(text))));
    const winner = String(await readObject(target, 'marker'));
    t.regex(winner, /^(one|two)$/);
    await target.putIfAbsent('marker', Buffer.from('three'));
    t.is(String(await readObject(target, 'marker')), winner);
  });

  test.serial(`${name}: a listing has the objects of a folder in order, from any name on`, async (t) => {
    const target = await open(t);
    const names = ['0/0/1', '0/0/3', '0/1/0', '0/1/5', '0/3/2', '1/0/0', '1/0/7'].map((end) => `log/${end}`);
    for (const each of [...names, 'full/1', 'logs/1'].reverse()) await target.put(each, Buffer.from(each));
    const objects = names.map((each) => ({ name: each, bytes: each.length }));
    t.deepEqual(await listAll(target, 'log/'), objects);
    for (const after of [...names, 'log/0/0/0', 'log/0/1/2', 'log/0/2/0', 'log/0/9/9', 'log/2/0/0'])
      t.deepEqual(
        await listAll(target, 'log/', after),
        objects.filter((object) => object.name > after),
        `after ${after}`,
      );
  });

  test.serial(`${name}: a large object is stored as a whole or not at all`, async (t) => {
    const target = await open(t);
    const content = randomBytes(11 * 1024 * 1024);
    async function* broken(): AsyncGenerator<Buffer> {
      yield* streamed(content.subarray(0, 6 * 1024 * 1024)).chunks;
      throw new Error('the source has failed');
    }
    await t.throwsAsync(target.put('full/1', { bytes: content.length, chunks: broken() }), {
      message: 'the source has failed',
    });
    t.deepEqual(await listAll(target, 'full/'), []);
    await target.put('full/1', streamed(content));
    t.true((await readObject(target, 'full/1'))?.equals(content));
  });

  test.serial(`${name}: a missing place is an error, not an empty archive`, async (t) => {
    const target = await openMissing(t);
    await t.throwsAsync(target.get('marker'), UNAVAILABLE);
    await t.throwsAsync(listAll(target, 'log/'), UNAVAILABLE);
  });

  test.serial(`${name}: a cancelled call rejects`, async (t) => {
    const target = await open(t);
    const signal = AbortSignal.abort();
    await t.throwsAsync(target.put('a', Buffer.of(1), { signal }), UNAVAILABLE);
    await t.throwsAsync(target.get('a', { signal }), UNAVAILABLE);
    t.is(await target.get('a'), undefined);
  });
}
