import './one-at-a-time.js';
import '../integration/backup.test.js';
import '../integration/encryption.test.js';
import '../integration/io-errors.test.js';
import '../integration/membership.test.js';
import '../integration/replacement.test.js';
import '../integration/security.test.js';
import '../sweep/sweep.test.js';
