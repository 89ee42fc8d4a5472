/**
 * A process that claims a data directory without keeping a reference, and runs until it is killed.
 */

import { setTimeout } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { claimDirectory } from '../../../persistence/directory/claim.js';
import type { EngineName } from '../../../persistence/engine/engine.js';

const [dataDir = '', engine = ''] = process.argv.slice(2);
setFlagsFromString('--expose-gc');
const collectGarbage = runInNewContext('gc') as () => void;
await claimDirectory(dataDir, engine as EngineName);
for (let i = 0; i < 5; i += 1) {
  collectGarbage();
  await setTimeout(10);
}
process.send?.('claimed');
setInterval(() => undefined, 60_000);
