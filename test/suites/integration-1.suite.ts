import './one-at-a-time.js';
import '../fuzz/fuzz.test.js';
import '../integration/damaged-state.test.js';
import '../integration/exactly-once.test.js';
import '../integration/linearizability.test.js';
import '../integration/network.test.js';
import '../integration/restart.test.js';
import '../integration/shutdown.test.js';
