/** `npm run release:samples [-- FORMAT...]` writes the samples of earlier state formats again. */

import { ORIGINS } from './origins.js';
import { writeSample } from './samples.js';

const known = [...new Set(ORIGINS.map(({ format }) => String(format)))];
const wanted = process.argv.length > 2 ? process.argv.slice(2) : known;
if (!wanted.every((format) => known.includes(format))) {
  console.error(`Only the formats ${known.join(', ')} have samples. Add others to ORIGINS in origins.ts.`);
  process.exit(2);
}

for (const origin of ORIGINS.filter(({ format }) => wanted.includes(String(format)))) {
  const teardowns: (() => unknown)[] = [];
  try {
    console.log(await writeSample({ teardown: (teardown) => void teardowns.push(teardown) }, origin));
  } finally {
    for (const teardown of teardowns.toReversed()) await teardown();
  }
}
