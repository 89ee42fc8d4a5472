import test from 'ava';
import type { Command } from '../../../../state-machine/command.js';
import { DATA_BYTES_ROW, encodeCount } from '../../../../state-machine/kv/rows.js';
import type { Node } from '../../../../server/node/node.js';
import type { SpaceGuardOptions } from '../../../../server/node/maintenance/space-guard.js';
import { SpaceGuard } from '../../../../server/node/maintenance/space-guard.js';
import { fitsDisk } from '../../../../server/node/proposals/quota-ledger.js';
import { openMetadata } from '../../../../store/reads/metadata.js';

interface Disk {
  dataBytes: number;
  free: () => Promise<number>;
  isStopped: boolean;
  wakeCount: number;
  /** Whether what is in the log comes to be applied in time. */
  isApplied: boolean;
  readonly unknown: unknown[];
  readonly full: unknown[];
}

/** `check` waits for the next check of the space. */
async function guardOf(
  limits: SpaceGuardOptions['limits'],
  start: Partial<Disk> = {},
): Promise<{ guard: SpaceGuard; disk: Disk; check: () => Promise<void> }> {
  const disk: Disk = {
    dataBytes: 0,
    free: () => Promise.resolve(1000),
    isStopped: false,
    wakeCount: 0,
    isApplied: true,
    unknown: [],
    full: [],
    ...start,
  };
  let tick: () => unknown = () => undefined;
  const guard = new SpaceGuard({
    node: {
      wakeTasks: () => void (disk.wakeCount += 1),
      schedule(_, task) {
        tick = task;
        return () => undefined;
      },
      get isStopped() {
        return disk.isStopped;
      },
      // It changes when the data does.
      get appliedIndex() {
        return disk.dataBytes;
      },
      state: { log: { lastIndex: 3 } } as unknown as Node['state'],
      whenApplied: () => Promise.resolve(disk.isApplied),
    },
    metadata: openMetadata(
      {
        scan: () => undefined,
        getMany(keys, done) {
          if (disk.isStopped) throw new Error('the store is closed');
          const found = keys.map((key) => (key === DATA_BYTES_ROW ? encodeCount(disk.dataBytes) : undefined));
          setImmediate(() => done(found));
        },
      },
      { isStopped: false },
    ),
    limits,
    diskFreeBytes: () => disk.free(),
    unknown: (error) => void disk.unknown.push(error),
    full: (found) => void disk.full.push(found),
  });
  guard.start();
  const settled = (): Promise<void> => new Promise((resolve) => setImmediate(() => setImmediate(resolve)));
  await settled();
  const check = async (): Promise<void> => {
    tick();
    await settled();
  };
  return { guard, disk, check };
}

const set = (bytes: number): Command => ({ op: 'set', key: 'k', value: Buffer.alloc(bytes - 1) });
const refuses = ({ disk }: SpaceGuard, command: Command): boolean => !fitsDisk(disk, command);
const freesSpace: readonly Command[] = [
  { op: 'delete', key: 'k' },
  { op: 'delete-prefix', prefix: 'k' },
  { op: 'txn', checks: [{ key: 'k', revision: 1 }], ops: [{ op: 'delete', key: 'k' }] },
  { op: 'expire-keys', keys: [{ key: 'k', revision: 1 }] },
  { op: 'expire-sessions', clientIds: [1] },
  { op: 'register', ttlMs: 1, sessionsMax: 1 },
];

test('the reserve stays free on the disk', async (t) => {
  let free = 50;
  const { guard, disk, check } = await guardOf(
    { dataBytes: 0, freeBytes: 50 },
    { free: () => Promise.resolve(free) },
  );
  t.false(refuses(guard, set(1000)));
  free = 49;
  await check();
  t.true(refuses(guard, set(1)));
  for (const command of freesSpace) t.false(refuses(guard, command), command.op);
  t.is(guard.shareOf(800), 100, 'of the history of changes');
  t.is(disk.wakeCount, 1, 'the pruner is told');
  t.is(guard.disk, 'short');
  free = 24;
  await check();
  t.is(guard.disk, 'critical');
  free = 51;
  await check();
  t.false(refuses(guard, set(1)));
  t.is(guard.shareOf(800), 800);
});

test('without limits nothing is checked; an unreadable disk is reported once and refuses nothing', async (t) => {
  const none = await guardOf(
    { dataBytes: 0, freeBytes: 0 },
    { free: () => Promise.reject(new Error('asked')) },
  );
  t.deepEqual(none.disk.unknown, []);
  const { guard, disk, check } = await guardOf(
    { dataBytes: 0, freeBytes: 50 },
    { free: () => Promise.reject(new Error('ENOSYS')) },
  );
  await check();
  t.is(disk.unknown.length, 1);
  t.false(refuses(guard, set(1)));
});

test('refusals are reported once a minute', async (t) => {
  const { guard, disk, check } = await guardOf({ dataBytes: 10, freeBytes: 1001 }, { dataBytes: 8 });
  t.false(refuses(guard, { op: 'delete', key: 'k' }));
  t.deepEqual(disk.full, []);
  for (let at = 0; at < 3; at += 1) guard.reportRefusal();
  t.deepEqual(disk.full, [{ dataBytes: 8, freeBytes: 1000 }]);
  for (let checks = 0; checks < 299; checks += 1) await check();
  guard.reportRefusal();
  t.is(disk.full.length, 1);
  await check();
  guard.reportRefusal();
  t.is(disk.full.length, 2);
});

test('whether a write was applied before is unknown while entries wait to be applied; one without a session was not', async (t) => {
  const { guard, disk } = await guardOf({ dataBytes: 1, freeBytes: 0 });
  const tagged: Command = { op: 'delete', key: 'k', session: { clientId: 1, seq: 5, lowestPending: 0 } };
  t.true(await guard.isDecided(tagged), 'its session is gone: it can not be applied any more');
  disk.isApplied = false;
  t.is(await guard.isDecided(tagged), undefined);
  t.false(await guard.isDecided({ op: 'delete', key: 'k' }));
});
