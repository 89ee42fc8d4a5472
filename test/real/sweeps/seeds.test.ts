import { testLeaderFailures } from '../../simulation/leader-failures.js';
import { testSeeds } from '../../simulation/search/test-seeds.js';

testSeeds(11, Number(process.env['LAST_SEED'] ?? 500));
testLeaderFailures(3, 10);
