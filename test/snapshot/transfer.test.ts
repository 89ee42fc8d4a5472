/**
 * Sender and receiver, over a network that loses, duplicates, delays and damages messages, with
 * restarts at any point.
 */

import { crc32 } from 'node:zlib';
import test from 'ava';
import fc from 'fast-check';
import type { SnapshotChunk, SnapshotRefusal } from '../../raft/messages.js';
import type { SnapshotFile } from '../../snapshot/snapshot-id.js';
import {
  crashSnapshotDisk,
  memorySnapshotDisk,
  openMemorySnapshotDirectory,
} from '../../apps/testing/memory/snapshot-directory.js';
import {
  type ReceiverAnswer,
  REQUESTS_WAITING_MAX,
  SnapshotReceiver,
} from '../../snapshot/transfer/receiver.js';
import {
  Throttle,
  calculateWindow,
  type SenderAnswer,
  type SendResult,
  type SnapshotSender,
} from '../../snapshot/transfer/sender.js';
import { openSnapshotStore } from '../../snapshot/store.js';
import { bySize, longTest } from '../support/size.js';
import { CHUNK_BYTES, ends, openIn, opening, prepared, senderOf } from './transfer-setup.js';
import { PLAIN, bytesOf, rowsOf, sample, storeInMemory } from './samples.js';

const TERM = 1;
const PLAIN_FILES = { codec: PLAIN, failed: () => undefined };

interface Line {
  /**
   * What happens to each message, in turn: 0 lost, 1 duplicated, 2 damaged, 3 late, else delivered.
   */
  readonly fates: readonly number[];
  /** The receiver crashes after these numbers of messages. */
  readonly crashes: readonly number[];
}

const line: fc.Arbitrary<Line> = fc.record({
  fates: fc.array(fc.nat(12), { minLength: 1, maxLength: 60 }),
  crashes: fc.uniqueArray(fc.integer({ min: 1, max: 60 }), { maxLength: 4 }),
});

/** One whole transfer over such a network; returns what the receiver ends up with. */
async function transferOver({
  fates,
  crashes,
}: Line): Promise<{ result: SendResult | undefined; data: Buffer | undefined }> {
  const both = await ends();
  const { scheduler, file } = both;
  const disk = memorySnapshotDisk();
  let life = 0;
  let receiver: SnapshotReceiver | undefined;
  const start = (): void => {
    life += 1;
    const own = life;
    receiver = undefined;
    void opening(scheduler, disk, () => own === life).then((store) => {
      receiver = new SnapshotReceiver({ store, ...PLAIN_FILES, received: () => undefined });
    });
  };
  start();
  let count = 0;
  let messages = 0;
  let result: SendResult | undefined;
  const fate = (): number => {
    count += 1;
    // Only a limited number fails: a connection that loses everything would prove nothing.
    return count > 400 ? 9 : fates[count % fates.length]!;
  };
  const answered = (answer: ReceiverAnswer): void => {
    const what = fate();
    if (what !== 0) scheduler.after(what === 3 ? 120 : 2, () => sender.answered(sentBack(file, answer)));
  };
  const arrive = (chunk: SnapshotChunk): void => {
    messages += 1;
    if (crashes.includes(messages)) {
      crashSnapshotDisk(disk, (unsynced) => Math.floor((unsynced * (messages % 4)) / 3));
      start();
      return;
    }
    const own = life;
    // A process that is not up yet receives nothing.
    if (receiver === undefined) return;
    void receiver.take(chunk, TERM).then((answer) => {
      if (own === life) answered(answer);
    });
  };
  const send = (chunk: SnapshotChunk): void => {
    const what = fate();
    if (what === 0) return;
    const sent = what === 2 && !isOffer(chunk) ? { ...chunk, checksum: chunk.checksum ^ 1 } : chunk;
    scheduler.after(what === 3 ? 150 : 2, () => arrive(sent));
    if (what === 1) scheduler.after(7, () => arrive(sent));
  };
  const sender: SnapshotSender = senderOf(both, {
    send,
    giveUpMs: 60_000,
    done: (each) => (result = each),
  });
  for (let i = 0; i < 1000 && result === undefined; i += 1) await scheduler.run(scheduler.nowMs + 100);
  return { result, data: disk.files.get(`${file.id}.snap`)?.data };
}

test('without faults, the whole snapshot arrives', async (t) => {
  const { result, data } = await transferOver({ fates: [9], crashes: [] });
  t.deepEqual(result, { type: 'received' });
  t.deepEqual(data, (await prepared).bytes);
});

test('it arrives despite lost, duplicated, damaged and late messages, and crashes of the receiver', async (t) => {
  const { bytes } = await prepared;
  await fc.assert(
    fc.asyncProperty(line, async (drawn) => {
      const { result, data } = await transferOver(drawn);
      t.deepEqual(result, { type: 'received' });
      t.true(data?.equals(bytes));
    }),
    { numRuns: bySize({ short: 12, long: 60 }) },
  );
});

longTest(
  'a crash at every chunk: the transfer resumes after the synced part, with the same result',
  async (t) => {
    const { bytes } = await prepared;
    for (let at = 1; at <= Math.ceil(bytes.length / CHUNK_BYTES) + 2; at += 1) {
      const { result, data } = await transferOver({ fates: [9], crashes: [at] });
      t.deepEqual(result, { type: 'received' }, `crash at message ${at}`);
      t.true(data?.equals(bytes));
    }
  },
);

test('data received before a restart is not sent again', async (t) => {
  const { bytes, file } = await prepared;
  const disk = memorySnapshotDisk();
  const first = await openSnapshotStore(
    openMemorySnapshotDirectory({ disk, defer: (task) => void setImmediate(task) }),
  );
  const offer = { position: file.position, digest: file.digest, totalBytes: file.bytes };
  const incoming = first.beginIncoming(offer);
  const half = Math.floor(bytes.length / 2);
  await incoming.append(bytes.subarray(0, half));
  // What the crash left after it is garbage.
  await incoming.append(Buffer.alloc(50_000));
  const received: SnapshotFile[] = [];
  const store = await storeInMemory(disk);
  const receiver = new SnapshotReceiver({ store, ...PLAIN_FILES, received: (each) => received.push(each) });
  const asked = await receiver.take(offerOf(file.id, file.bytes), TERM);
  const offset = asked === 'received' ? -1 : asked.offset;
  t.true(offset > 0 && offset <= half && offset > half - 80_000, `${offset} of ${half}`);
  const answer = await receiver.take(chunkOf(file, bytes, offset, bytes.length), TERM);
  t.is(answer, 'received');
  t.deepEqual(received, store.list());
  t.true((await bytesOf(store, received[0]!)).equals(bytes));
});

function refused(refusal: SnapshotRefusal): ReceiverAnswer {
  return { offset: 0, refusal };
}

/** The response of a follower that installs what it has received. */
function sentBack({ id: snapshotId }: Pick<SnapshotFile, 'id'>, answer: ReceiverAnswer): SenderAnswer {
  return answer === 'received' ? { snapshotId, offset: 0, index: 1 } : { snapshotId, index: 0, ...answer };
}

function offerOf(snapshotId: string, bytesTotal: number): SnapshotChunk {
  return { snapshotId, bytesTotal, offset: 0, data: Buffer.alloc(0), checksum: 0 };
}

function isOffer({ data }: SnapshotChunk): boolean {
  return data.length === 0;
}

function chunkOf(file: SnapshotFile, bytes: Buffer, from: number, to: number): SnapshotChunk {
  const data = Buffer.from(bytes.subarray(from, to));
  return { ...offerOf(file.id, file.bytes), offset: from, data, checksum: crc32(data) };
}

test('a chunk that does not fit is answered with the expected offset, and changes nothing', async (t) => {
  const { bytes, file } = await prepared;
  const store = await storeInMemory();
  const receiver = new SnapshotReceiver({ store, ...PLAIN_FILES, received: () => t.fail() });
  const unknown = await receiver.take(chunkOf(file, bytes, 0, 10), TERM);
  t.deepEqual(unknown, refused('unknown'));
  for (const bad of [
    { id: '../../etc/passwd', totalBytes: 10 },
    { id: file.id, totalBytes: 0 },
    { id: file.id, totalBytes: -1 },
    { id: file.id, totalBytes: 1.5 },
    { id: file.id, totalBytes: 2 ** 60 },
  ]) {
    const answer = await receiver.take(offerOf(bad.id, bad.totalBytes), TERM);
    t.deepEqual(answer, refused('malformed'));
  }
  t.is(store.incoming(), undefined);
  const wanted = (offset: number): ReceiverAnswer => ({ offset });
  const offer = offerOf(file.id, bytes.length);
  t.deepEqual(await receiver.take(offer, TERM), wanted(0));
  t.deepEqual(await receiver.take(chunkOf(file, bytes, 0, 100), TERM), wanted(100));
  t.deepEqual(await receiver.take(chunkOf(file, bytes, 0, 100), TERM), wanted(100));
  t.deepEqual(await receiver.take(chunkOf(file, bytes, 200, 300), TERM), wanted(100));
  t.deepEqual(await receiver.take({ ...chunkOf(file, bytes, 100, 200), checksum: 1 }, TERM), wanted(100));
  t.deepEqual(await receiver.take(offer, TERM), wanted(100));
  const tooLong = await receiver.take(
    chunkOf(file, Buffer.alloc(bytes.length + 1), 100, bytes.length + 1),
    TERM,
  );
  t.deepEqual(tooLong, refused('malformed'));
  const progress = { bytes: 100, totalBytes: bytes.length };
  t.deepEqual(receiver.progress(), progress);
  const { index } = file.position;
  await receiver.discard(index - 1);
  t.deepEqual(receiver.progress(), progress);
  t.deepEqual(store.incoming()?.offer.position, file.position);
  await receiver.discard(index);
  t.is(store.incoming(), undefined);
  t.is(receiver.progress(), undefined);
});

test('requests beyond the limit are treated as lost', async (t) => {
  const { bytes, file } = await prepared;
  const receiver = new SnapshotReceiver({
    store: await storeInMemory(),
    ...PLAIN_FILES,
    received: () => t.fail(),
  });
  await receiver.take(offerOf(file.id, bytes.length), TERM);
  const answers = await Promise.all(
    Array.from({ length: REQUESTS_WAITING_MAX + 4 }, (_, i) =>
      receiver.take(chunkOf(file, bytes, i * 10, i * 10 + 10), TERM),
    ),
  );
  t.deepEqual(answers.slice(-3), [{ offset: 0 }, { offset: 0 }, { offset: 0 }]);
  t.is(receiver.progress()?.bytes, (REQUESTS_WAITING_MAX + 1) * 10);
});

test('a newer snapshot, or one of a later leader, replaces an unfinished one; an older one does not', async (t) => {
  const { file } = await prepared;
  const store = await storeInMemory();
  const receiver = new SnapshotReceiver({ store, ...PLAIN_FILES, received: () => t.fail() });
  const idAt = (index: number): string => file.id.replace(/^\d+/, String(index).padStart(16, '0'));
  const offered = (index: number, term: number): Promise<ReceiverAnswer> =>
    receiver.take(offerOf(idAt(index), 1000), term);
  t.deepEqual(await offered(50, 2), { offset: 0 });
  t.deepEqual(await offered(60, 2), { offset: 0 });
  t.is(store.incoming()?.offer.position.index, 60);
  const older = await offered(55, 2);
  t.deepEqual(older, refused('older'));
  t.deepEqual(await offered(99, 1), refused('older'));
  t.deepEqual(await offered(40, 3), { offset: 0 });
  t.is(store.incoming()?.offer.position.index, 40);
});

test('a snapshot that does not match its id is dropped completely, and may be sent again', async (t) => {
  const { bytes, file } = await prepared;
  const store = await storeInMemory();
  const receiver = new SnapshotReceiver({ store, ...PLAIN_FILES, received: () => undefined });
  const offer = offerOf(file.id, bytes.length);
  const damaged = Buffer.from(bytes);
  damaged.writeUInt8(damaged.readUInt8(5000) ^ 1, 5000);
  const other = await sample(rowsOf(900, 100).slice(1), PLAIN);
  for (const bad of [damaged, Buffer.concat([other, Buffer.alloc(bytes.length)]).subarray(0, bytes.length)]) {
    await receiver.take(offer, TERM);
    const answer = await receiver.take(chunkOf(file, bad, 0, bad.length), TERM);
    t.deepEqual(answer, refused('damaged'));
    t.is(store.incoming(), undefined);
    t.deepEqual(store.list(), []);
  }
  await receiver.take(offer, TERM);
  t.is(await receiver.take(chunkOf(file, bytes, 0, bytes.length), TERM), 'received');
  t.is(await receiver.take(offer, TERM), 'received');
});

test('a refusal that comes too late for its call is repeated for the next offer, once', async (t) => {
  const { bytes, file } = await prepared;
  const store = await storeInMemory();
  const receiver = new SnapshotReceiver({ store, ...PLAIN_FILES, received: () => undefined });
  const offer = () => receiver.take(offerOf(file.id, bytes.length), TERM);
  const damaged = Buffer.from(bytes);
  damaged.writeUInt8(damaged.readUInt8(5000) ^ 1, 5000);
  await offer();
  // While the file is verified, the sender hears nothing, and offers it again and again.
  const late = await Promise.all([
    receiver.take(chunkOf(file, damaged, 0, bytes.length), TERM),
    offer(),
    offer(),
  ]);
  for (const answer of [...late, await offer()]) t.deepEqual(answer, refused('damaged'));
  t.deepEqual(await offer(), { offset: 0 });
  t.is(await receiver.take(chunkOf(file, bytes, 0, bytes.length), TERM), 'received');
});

test("a receiver that can't write reports it", async (t) => {
  const { bytes, file } = await prepared;
  const disk = memorySnapshotDisk();
  const failures: string[] = [];
  const receiver = new SnapshotReceiver({
    store: await storeInMemory(disk),
    codec: PLAIN,
    received: () => t.fail(),
    failed: ({ message }) => void failures.push(message),
  });
  await receiver.take(offerOf(file.id, bytes.length), TERM);
  disk.writeFault = 'no space left on device';
  const answer = await receiver.take(chunkOf(file, bytes, 0, 100), TERM);
  t.deepEqual(answer, refused('failed'));
  t.is(failures.length, 1);
  t.regex(failures[0]!, /no space/);
});

test("the bandwidth limit is respected, and its delays don't cause a resend", async (t) => {
  const both = await ends();
  const { scheduler, file } = both;
  const disk = memorySnapshotDisk();
  const receiver = new SnapshotReceiver({
    store: await openIn(scheduler, disk),
    ...PLAIN_FILES,
    received: () => undefined,
  });
  const bytesPerSecond = 20_000;
  const start = scheduler.nowMs;
  let sentBytes = 0;
  let offers = 0;
  let result: SendResult | undefined;
  const sender: SnapshotSender = senderOf(both, {
    throttle: new Throttle(bytesPerSecond, CHUNK_BYTES),
    send: (chunk) => {
      if (isOffer(chunk)) offers += 1;
      else {
        sentBytes += chunk.data.length;
        t.true(sentBytes <= 2 * CHUNK_BYTES + ((scheduler.nowMs - start) * bytesPerSecond) / 1000);
      }
      scheduler.after(
        1,
        () => void receiver.take(chunk, TERM).then((answer) => sender.answered(sentBack(file, answer))),
      );
    },
    done: (each) => (result = each),
  });
  while (result === undefined && scheduler.nowMs < start + 60_000) await scheduler.run(scheduler.nowMs + 10);
  t.deepEqual(result, { type: 'received' });
  t.is(offers, 1);
  t.is(sentBytes, file.bytes);
  t.true(scheduler.nowMs - start >= ((file.bytes - 2 * CHUNK_BYTES) / bytesPerSecond) * 1000);
  t.deepEqual(sender.progress(), { bytes: file.bytes, totalBytes: file.bytes });
});

test('a receiver that reports that it is installing is waited for; a silent one is not', async (t) => {
  const installing = await ends();
  const results: SendResult[] = [];
  let isSilent = false;
  const sender: SnapshotSender = senderOf(installing, {
    send: ({ snapshotId }) => {
      const has = { snapshotId, offset: installing.file.bytes, index: 0 };
      if (!isSilent) installing.scheduler.after(2, () => sender.answered(has));
    },
    giveUpMs: 500,
    done: (result) => void results.push(result),
  });
  await installing.scheduler.run(installing.scheduler.nowMs + 20_000);
  t.deepEqual(results, []);
  isSilent = true;
  await installing.scheduler.run(installing.scheduler.nowMs + 600);
  t.deepEqual(results, [{ type: 'stalled' }]);
});

test("a transfer without progress is cancelled; one that is refused or can't be read ends", async (t) => {
  const silent = await ends();
  const results: SendResult[] = [];
  const done = (result: SendResult): void => void results.push(result);
  let offers = 0;
  senderOf(silent, { send: () => (offers += 1), giveUpMs: 500, done });
  await silent.scheduler.run(silent.scheduler.nowMs + 495);
  t.deepEqual(results, []);
  await silent.scheduler.run(silent.scheduler.nowMs + 20);
  t.deepEqual(results, [{ type: 'stalled' }]);
  t.true(offers >= 9 && offers <= 11);

  const refusing = await ends();
  const refusedSender = senderOf(refusing, { done });
  refusedSender.answered(sentBack(refusing.file, refused('older')));
  refusedSender.answered(sentBack(refusing.file, 'received'));
  t.deepEqual(results.slice(1), [{ type: 'refused', reason: 'older' }]);

  const unreadable = await ends();
  const gone = senderOf(
    { ...unreadable, from: await openIn(unreadable.scheduler, memorySnapshotDisk()) },
    { done },
  );
  gone.answered(sentBack(unreadable.file, { offset: 0 }));
  await unreadable.scheduler.run(unreadable.scheduler.nowMs + 10);
  t.is(results[2]?.type, 'unreadable');

  const cancelled = senderOf(await ends(), { done });
  cancelled.cancel();
  cancelled.cancel();
  t.deepEqual(results.slice(3), [{ type: 'cancelled' }]);
});

test('a snapshot whose file has lost its end is reported, instead of sent forever', async (t) => {
  const both = await ends();
  const results: SendResult[] = [];
  const from = {
    read: async (id: string, offset: number, bytes: number) =>
      (await both.from.read(id, offset, bytes)).subarray(0, Math.max(0, 10_000 - offset)),
  };
  const sender = senderOf(both, { store: from, done: (result) => void results.push(result) });
  sender.answered(sentBack(both.file, { offset: 8192 }));
  await both.scheduler.run(both.scheduler.nowMs + 10);
  t.like(results, [{ type: 'unreadable', error: { fault: 'damaged' } }]);
});

test('invalid answers have no effect', async (t) => {
  const both = await ends();
  let chunks = 0;
  const sender = senderOf(both, { send: (chunk) => (chunks += isOffer(chunk) ? 0 : 1) });
  for (const offset of [-1, 0.5, Number.NaN, both.file.bytes + 1]) {
    sender.answered(sentBack(both.file, { offset }));
  }
  sender.answered(sentBack({ id: 'another' }, { offset: 0 }));
  await both.scheduler.run(both.scheduler.nowMs + 20);
  t.is(chunks, 0);
});

/** Sends the snapshot in chunks of 1 KiB, over a link that takes `chunkMs` for each of them. */
async function transferOverLink(windowChunks: number, { chunkMs = 0, latencyMs = 0, diskMs = 0 }) {
  const both = await ends();
  const { scheduler, file } = both;
  const defer = (task: () => void): void => scheduler.after(diskMs, task);
  const opened = openSnapshotStore(openMemorySnapshotDirectory({ disk: memorySnapshotDisk(), defer }));
  await scheduler.run(scheduler.nowMs + 100);
  const receiver = new SnapshotReceiver({ store: await opened, ...PLAIN_FILES, received: () => undefined });
  const startMs = scheduler.nowMs;
  let [freeAtMs, sentBytes, tookMs] = [0, 0, Infinity];
  const arrive = async (chunk: SnapshotChunk): Promise<void> => {
    const answer = await receiver.take(chunk, TERM);
    scheduler.after(latencyMs, () => sender.answered(sentBack(file, answer)));
  };
  const sender: SnapshotSender = senderOf(both, {
    ...{ windowChunks, chunkBytes: 1024, resendMs: 200 },
    send(chunk) {
      sentBytes += chunk.data.length;
      freeAtMs = Math.max(freeAtMs, scheduler.nowMs) + (isOffer(chunk) ? 0 : chunkMs);
      scheduler.after(freeAtMs - scheduler.nowMs + latencyMs, () => void arrive(chunk));
    },
    done: () => (tookMs = scheduler.nowMs - startMs),
  });
  await scheduler.run(startMs + 3000);
  return { tookMs, copies: sentBytes / file.bytes };
}

test('a transfer moves up to 16 chunks in a round trip, and none twice to a slow disk', async (t) => {
  const window = calculateWindow(256 * 1024);
  const { file } = await prepared;
  const { tookMs } = await transferOverLink(window, { latencyMs: 25 });
  t.true(tookMs / 50 < 5 + file.bytes / 1024 / 16, `${tookMs / 50} round trips`);
  t.is((await transferOverLink(window, { diskMs: 2 })).copies, 1);
  t.is(calculateWindow(8 * 1024 * 1024), 4);
});

test('a link too slow for a chunk in time gets no more copies with a large window', async (t) => {
  t.deepEqual(await transferOverLink(16, { chunkMs: 250 }), await transferOverLink(4, { chunkMs: 250 }));
});
