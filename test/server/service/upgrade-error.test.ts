import test from 'ava';
import { upgradePending } from '../../../server/service/upgrade-error.js';

const member = (id: string, stateFormat: number | null, reachable = true) => ({ id, stateFormat, reachable });

test('the members that block a format are named, with the remedy', (t) => {
  const message = (...members: ReturnType<typeof member>[]): string => upgradePending(2, members).message;
  t.regex(message(member('a', 2), member('b', 1), member('c', 1)), /: b, c: upgrade to this release$/);
  t.regex(message(member('a', 2), member('b', null), member('c', 2, false)), /: b, c: not responding, /);
  t.regex(message(member('a', 2)), /in progress/);
  t.regex(message(), /in progress/);
  t.like(upgradePending(2, []), { code: 'upgrade-pending', outcome: 'not-applied' });
});
