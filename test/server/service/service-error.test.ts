import { ServiceError } from '../../../api/service-error.js';

import test from 'ava';

test('an expected error captures no stack, and other errors still do', (t) => {
  const cause = new Error('why');
  const error = new ServiceError('overloaded', 'refused', { cause });
  t.false(error.stack?.includes('\n    at '), error.stack);
  t.is(error.cause, cause);
  t.regex(new Error('afterwards').stack ?? '', /service-error\.test/);
});
