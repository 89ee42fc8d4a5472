/** `npm run test:times [-- CLONE]` takes the times of the last tests in this clone, or in CLONE. */
import { ROOT } from '../prepare.mjs';
import { planRuns } from './plan.mjs';
import { adoptTimes } from './times.mjs';

const [clone = ROOT] = process.argv.slice(2);
const adopted = ['short', 'long', 'release'].filter((list) => adoptTimes(clone, list, planRuns(ROOT, list)));
if (adopted.length === 0) {
  console.error(`${clone} has no recorded times. Run npm test, test:long or test:release there first.`);
  process.exit(2);
}
console.log('\nThe durations are saved in scripts/tests/durations.json.');
