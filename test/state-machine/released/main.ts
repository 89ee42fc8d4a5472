/** `npm run release:record -- CLONE`: one of the steps after a release. */

import { Command } from 'commander';
import { writeRecord } from './record.js';

await new Command('release:record')
  .description('Records which commands a release can read, and logs of its state format if that is new.')
  .argument('<clone>', 'a built clone of the release')
  .action(writeRecord)
  .parseAsync();
