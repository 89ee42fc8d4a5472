import path from 'node:path';
import { makeDirectory } from '../../../persistence/files.js';
import { inTemporaryDirectory } from '../directories.js';
import { longTest } from '../../support/size.js';

longTest('nodes can create the common parent of their data directories concurrently', (t) =>
  inTemporaryDirectory(async (parent) => {
    const start = (round: number): Promise<unknown> =>
      Promise.all(['n1', 'n2', 'n3'].map((id) => makeDirectory(path.join(parent, `data${round}`, id))));
    for (let round = 0; round < 100; round += 1) await t.notThrowsAsync(start(round));
  }),
);
