import './one-at-a-time.js';
import '../integration/availability.test.js';
import '../integration/disk-faults.test.js';
import '../integration/import.test.js';
import '../integration/membership-refusals.test.js';
import '../integration/reload.test.js';
import '../integration/sdk.test.js';
import '../soak/watch-soak.test.js';
