import { testLeaderFailures } from '../../robustness/simulation/leader-failures.js';
import { testSeeds } from '../../robustness/simulation/search/test-seeds.js';

testSeeds(11, Number(process.env['LAST_SEED'] ?? 500));
testLeaderFailures(3, 10);
