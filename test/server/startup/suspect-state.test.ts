import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test from 'ava';
import type { ExecutionContext } from 'ava';
import { configuration } from '../../../membership/configuration.js';
import { StorageError } from '../../../persistence/errors.js';
import { writeStateMarker, readStateMarker } from '../../../persistence/state/state-marker.js';
import {
  clearSuspectState,
  checkSuspectState,
  flagSuspectState,
} from '../../../server/startup/data/suspect-state.js';

const members = ['n1', 'n2', 'n3'].map((id) => ({
  ...{ id, incarnation: `of ${id}`, raft: 'h:1', rpc: 'h:2', http: 'h:3' },
  voter: true,
}));
const THREE = configuration('c1', members);

function directory(t: ExecutionContext): string {
  const created = mkdtempSync(path.join(tmpdir(), 'quorumkv-suspect-'));
  t.teardown(() => rmSync(created, { recursive: true, force: true }));
  return created;
}

/** n1 asks the others, whose applied indexes are given. */
async function check(dataDir: string, applied: Readonly<Record<string, number | undefined>>): Promise<void> {
  await checkSuspectState({
    ...{ dataDir, self: 'n1', configuration: THREE },
    control: {
      call: (id) =>
        applied[id] === undefined
          ? Promise.reject(new Error('away'))
          : Promise.resolve({ lastApplied: applied[id] }),
    },
  });
}

test('a state is wrong if a majority has applied an entry that it could not apply', async (t) => {
  const dataDir = directory(t);
  flagSuspectState(dataDir, 10, new Error('what is that'));
  const error = await t.throwsAsync(check(dataDir, { n2: 10, n3: 12 }), { instanceOf: StorageError });
  t.regex(
    error.message,
    /up to entry 10 failed: what is that, but a majority .* incorrect and will be rebuilt at the next start/,
  );
  t.is(error.fault, 'recoverable');
  t.is(readStateMarker(dataDir)?.kind, 'diverged');
});

test('if the others have not applied it, or do not answer, the state is kept', async (t) => {
  const dataDir = directory(t);
  flagSuspectState(dataDir, 10, new Error('what is that'));
  for (const applied of [{ n2: 9, n3: 9 }, { n2: 12, n3: 9 }, { n2: 12 }, {}]) {
    await t.notThrowsAsync(check(dataDir, applied));
    t.like(readStateMarker(dataDir), { kind: 'suspect', index: 10 });
  }
});

test('clearing the suspect flag leaves other flags alone', async (t) => {
  const dataDir = directory(t);
  await t.notThrowsAsync(check(dataDir, { n2: 10, n3: 10 }));
  flagSuspectState(dataDir, 10, new Error('what is that'));
  await clearSuspectState(dataDir);
  t.is(readStateMarker(dataDir), undefined);
  writeStateMarker(dataDir, { kind: 'damaged', what: 'a row' });
  await clearSuspectState(dataDir);
  t.is(readStateMarker(dataDir)?.kind, 'damaged');
});
