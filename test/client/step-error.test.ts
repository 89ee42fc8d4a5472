import test from 'ava';
import fc from 'fast-check';
import { JOB_RESULT_BYTES_MAX } from '../../api/queues.js';
import { ConflictError, createError } from '../../client/errors.js';
import { decodeError, encodeError } from '../../client/operations/queues/worker/step-error.js';

const copy = (thrown: unknown) => decodeError(JSON.parse(encodeError(thrown)));

test('whatever a step throws becomes an error that can be stored', (t) => {
  const key = fc.constantFrom('name', 'message', 'cause', 'errors', 'toJSON', '__proto__', 'data');
  const anything = fc.anything({ key, withBigInt: true, withDate: true, withNullPrototype: true });
  fc.assert(
    fc.property(anything, (thrown) => copy(thrown) instanceof Error),
    { seed: 1 },
  );
  const rows = Array(100).fill(Array(100).fill('x'.repeat(1000)));
  t.true(encodeError({ rows }).length < JOB_RESULT_BYTES_MAX);
  t.true(copy(createError({ code: 'check-failed', message: 'no' })) instanceof ConflictError);
});
