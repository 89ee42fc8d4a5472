import { testSeeds } from './search/test-seeds.js';

testSeeds(251, 500);
