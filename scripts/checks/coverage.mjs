/** `npm test -- --coverage`: what the tests have run. `.c8rc.json` names the files. */
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { ROOT } from '../prepare.mjs';

const RECORDS = path.join(ROOT, 'coverage/tmp');
const NO_PRODUCT = /^node:|\/node_modules\/|\/dist\/(bundle|test|vendor)\//;

/** Lets every process that starts from now on record what it runs. */
export function recordCoverage() {
  rmSync(path.dirname(RECORDS), { recursive: true, force: true });
  mkdirSync(RECORDS, { recursive: true });
  process.env.NODE_V8_COVERAGE = RECORDS;
}

/** c8 would map every dependency and bundle before it leaves them out, which takes a minute. */
function keepProduct(file) {
  // The package of the SDK has no source maps. Its copy in dist/ is the same code, and has them.
  const text = readFileSync(file, 'utf8').replaceAll('/client/dist/node/', '/dist/');
  try {
    const record = JSON.parse(text);
    record.result = record.result.filter(({ url }) => !NO_PRODUCT.test(url));
    writeFileSync(file, JSON.stringify(record));
  } catch (error) {
    // A test has killed the process while it wrote.
    if (!(error instanceof SyntaxError)) throw error;
    rmSync(file);
  }
}

/** Prints a line for each folder, and writes a page for each file. */
export function reportCoverage() {
  delete process.env.NODE_V8_COVERAGE;
  for (const name of readdirSync(RECORDS)) keepProduct(path.join(RECORDS, name));
  const options = { cwd: ROOT, encoding: 'utf8' };
  const table = execFileSync(process.execPath, ['node_modules/c8/bin/c8.js', 'report'], options);
  rmSync(RECORDS, { recursive: true });
  const folders = table.replace(/^ {2}.*\n/gm, '').replace(/\|[^|\n]*$/gm, '');
  console.log(`\n${folders}\ncoverage/index.html shows each file and line.`);
}
