/** What the image adds to the programs that it runs. */

import { readFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../../scripts/launcher/cluster.js';

/** The product's variables in the `ENV` lines of the Dockerfile. */
export const IMAGE_ENV: Record<string, string> = Object.fromEntries(
  [...readFileSync(path.join(ROOT, 'Dockerfile'), 'utf8').matchAll(/^ENV (QUORUMKV_\w+)=(\S+)$/gm)].map(
    ([, name = '', value = '']) => [name, value],
  ),
);
