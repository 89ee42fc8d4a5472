/**
 * `node scripts/run.mjs dist/x/main.js [arguments]`: installs and builds what is outdated, then
 * runs the program in this process, so that signals, exit code and terminal work as usual.
 */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { prepare, ROOT } from './prepare.mjs';

const [target, ...args] = process.argv.slice(2);
await prepare(target === 'dist/scripts/cluster.js' ? ['--minimal'] : []);
const file = path.join(ROOT, target);
process.argv = [process.execPath, file, ...args];
await import(pathToFileURL(file).href);
