import { testLeaderFailures } from '../../robustness/simulation/leader-failures.js';
import { testLivenessSeeds, testSeeds } from '../../robustness/simulation/search/test-seeds.js';

testSeeds(11, Number(process.env['LAST_SEED'] ?? 500));
testLivenessSeeds(26, Number(process.env['LAST_SEED'] ?? 500) >> 1);
testLeaderFailures(3, 10);
