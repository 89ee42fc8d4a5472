/** A long search: `main.js [--handlers N] [--from SEED] [--release DIRECTORY]`. */

import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import * as current from '../../../../apps/testing/index.js';
import { simulateTrial } from './simulated.js';
import { JOBS_PER_TRIAL } from './trial.js';

const { handlers, from, release } = parseArgs({
  options: {
    handlers: { type: 'string', default: '10000' },
    from: { type: 'string', default: '0' },
    release: { type: 'string' },
  },
}).values;
const { simulateCluster } =
  release === undefined
    ? current
    : ((await import(pathToFileURL(`${release}/dist/apps/testing/index.js`).href)) as typeof current);

let [seed, count] = [Number(from), 0];
function report(fault: string): void {
  count += 1;
  process.exitCode = 1;
  console.log(fault);
}
process.on('unhandledRejection', (error) => report(`seed ${seed}: unhandled ${String(error)}`));
for (; seed < Number(from) + Number(handlers) / JOBS_PER_TRIAL; seed += 1) {
  (await simulateTrial(simulateCluster, seed)).forEach(report);
  if (seed % 25 === 24) console.log(`seed ${seed} is done`);
}
console.log(`${handlers} handlers, ${count} faults`);
