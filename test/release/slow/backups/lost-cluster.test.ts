import { renameSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { directory } from '../../../apps/cli/kv.js';
import { loseCluster } from '../../../backup/restore/lost-cluster.js';

test.serial('a lost cluster is restored from a directory, to its end and to before a deletion', async (t) => {
  const folder = await directory(t);
  const [to, away] = [path.join(folder, 'archive'), path.join(folder, 'away')];
  await loseCluster(t, {
    settings: { to },
    env: {},
    pause: () => renameSync(to, away),
    resume: () => renameSync(away, to),
  });
});
