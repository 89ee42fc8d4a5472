/** `npm run release:record -- CLONE`: one of the steps after a release. */

import { Command } from 'commander';
import { writeRecord } from './record.js';

await new Command('release:record')
  .description('Records which commands a release can read, for test/state-machine/upgrade-safety.test.ts.')
  .argument('<clone>', 'a built clone of the release')
  .action(writeRecord)
  .parseAsync();
