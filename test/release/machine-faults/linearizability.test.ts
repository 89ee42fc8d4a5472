import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { UNSHARE_FLAGS } from '../../../scripts/bench/failover/machines.js';
import { buildSlowDisk } from '../../../scripts/bench/failover/tools.js';
import { checkHistory } from '../../robustness/linearizability/checker.js';
import { COMPILER, needs, permission } from '../../support/needs.js';
import { TX_READS } from '../../support/transact-client.js';
import { NAMESPACES } from '../../real/helm/network.js';
import type { Results } from './load.js';

const FUSE = permission(
  'use /dev/fuse, and the headers of libfuse 3',
  ': <> /dev/fuse; test -f /usr/include/fuse3/fuse.h',
);
const SCENARIO = path.join(import.meta.dirname, 'scenario.js');
const test = needs(COMPILER, NAMESPACES, FUSE);

for (const size of [3, 5]) {
  test.serial(`${size} nodes stay linearizable through slow disks and dropped packets`, async (t) => {
    buildSlowDisk();
    const args = [...UNSHARE_FLAGS, process.execPath, SCENARIO, String(size)];
    // `unshare` ignores SIGTERM.
    const limits = { timeout: 600_000, killSignal: 'SIGKILL', maxBuffer: 2 ** 26 } as const;
    const { stdout } = await promisify(execFile)('unshare', args, limits);
    const { history, counts } = JSON.parse(stdout) as Results;

    t.deepEqual(checkHistory(history), { type: 'linearizable' });
    for (const kind of ['lease', ...TX_READS])
      t.true(
        history.some(({ client, outcome }) => client.startsWith(kind) && outcome.type === 'value'),
        kind,
      );
    t.deepEqual(
      counts.toSorted((a, b) => a - b),
      counts.map((_, at) => at + 1),
      'each increment is applied exactly once',
    );
  });
}
