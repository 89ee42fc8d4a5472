import { readFileSync } from 'node:fs';
import path from 'node:path';
import test from 'ava';
import { ROOT } from '../../../../../scripts/launcher/cluster.js';
import { EXCUSES } from './excuses.js';

test('the manual allows each excuse of the swarm', (t) => {
  const read = (page: string) => readFileSync(path.join(ROOT, page), 'utf8').replaceAll(/\s+/g, ' ');
  t.deepEqual(
    Object.values(EXCUSES).filter(({ page, sentence }) => !read(page).includes(sentence)),
    [],
  );
});
