/**
 * Imported first where many seeds run in one process. The V8 of Node.js 20 soon optimizes each of
 * the many functions of a run, often several times, which took two fifths of the CPU time.
 */

import { setFlagsFromString } from 'node:v8';

if (process.versions.node.startsWith('20.')) setFlagsFromString('--interrupt-budget=600000');
