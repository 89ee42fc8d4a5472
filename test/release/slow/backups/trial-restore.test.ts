/** `kv backups verify --restore`, on the archive of a single node. */

import { cpSync } from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import { listFullBackups } from '../../../../backup/catalog.js';
import { fetchSegments } from '../../../../backup/read-log.js';
import { decodeSegment, encodeSegment } from '../../../../backup/segment.js';
import type { DirectoryTarget } from '../../../../backup/targets/directory-target.js';
import { decodeCommand } from '../../../../state-machine/codec/commands.js';
import { readEntries, temporaryTarget } from '../../../backup/archive.js';
import { waitFor } from '../../../support/wait-for.js';
import { set, whenArchived } from '../../../server/backups/steps.js';
import { testNodes } from '../../../server/startup/nodes.js';
import { runKv } from '../../../backup/restore/steps.js';

async function verify(t: ExecutionContext, { location }: DirectoryTarget, ...flags: string[]) {
  return runKv(t, ['backups', 'verify', '--from', location, ...flags]);
}

/** Changes a value in the log, with right checksums: as a fault of the leader's memory would. */
async function falsify(target: DirectoryTarget, value: string): Promise<void> {
  for await (const { object, stored } of fetchSegments(target, 0, {})) {
    const segment = await decodeSegment(object.name, stored!, undefined);
    for (const { data } of segment.entries) {
      const at = Buffer.from(data).indexOf(value);
      if (at >= 0) data[at]! ^= 1;
    }
    // The next segment would notice a change of the last entry by its checksum.
    const previous = { index: segment.previous.index, term: segment.previous.term };
    await target.put(object.name, await encodeSegment({ ...segment, previous }, undefined));
  }
}

test('verify --restore compares the restored state with the hashes and full backups of the cluster', async (t) => {
  const [node, target] = [(await testNodes(t, 1))[0]!, temporaryTarget(t)];
  const copy = (): DirectoryTarget => {
    const other = temporaryTarget(t);
    cpSync(target.location, other.location, { recursive: true, filter: (file) => !file.endsWith('partial') });
    return other;
  };
  node.settings = { backups: { to: target.location } };
  node.start();
  await whenArchived(node, 1);
  const revision = await set(node, 'key', 'the-right-value');
  await whenArchived(node, revision);
  const hasHash = async (): Promise<boolean> =>
    (await readEntries(target, 0)).some(({ type, data }) => {
      const command = type === 'command' ? decodeCommand(data) : undefined;
      return command?.op === 'attest' && command.index > revision;
    });
  await waitFor('the node has recorded its hash', hasHash);
  const withHash = copy();
  t.regex(
    (await verify(t, withHash, '--restore')).stdout,
    /restored the 1 keys of revision \d+ .*; the hash at revision \d+ is [0-9a-f]{16}, which matches the cluster's\nthe archive is intact/,
  );
  await falsify(withHash, 'the-right-value');
  t.is((await verify(t, withHash)).code, 0);
  const { code, stdout } = await verify(t, withHash, '--restore');
  t.regex(
    stdout,
    /^the restored state has the hash \w+ at revision \d+, but the cluster had \w+\nthe archive is not intact/,
  );
  t.is(code, 1);

  node.settings = { backups: { to: target.location, every: '1s', maxInterval: '1s' } };
  await node.restart();
  const later = await set(node, 'later', 'a-later-value');
  await waitFor('a full backup has it', async () => (await listFullBackups(target)).at(-1)!.index >= later);
  await node.stop();
  const [newest] = (await listFullBackups(target)).slice(-1);
  const { restored } = JSON.parse((await verify(t, target, '--restore', '--json')).stdout) as {
    restored: object;
  };
  t.like(restored, { keys: 2, confirmed: { revision: newest!.index } });
  await falsify(target, 'a-later-value');
  t.regex((await verify(t, target, '--restore')).stdout, /^the full backup at revision \d+ does not match/);
});
