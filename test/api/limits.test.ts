import test from 'ava';
import * as api from '../../api/limits.js';
import * as cursor from '../../kv/codec/cursor.js';
import * as kv from '../../kv/command.js';

test('the limits in the API match those of the state machine', (t) => {
  t.is(api.KEY_BYTES_MAX, cursor.KEY_BYTES_MAX);
  t.is(api.SESSION_WINDOW, kv.SESSION_WINDOW);
  t.is(api.TTL_MS_MAX, cursor.TTL_MS_MAX);
  t.is(api.TXN_CHECKS_MAX, kv.TXN_CHECKS_MAX);
  t.is(api.TXN_OPS_MAX, kv.TXN_OPS_MAX);
});
