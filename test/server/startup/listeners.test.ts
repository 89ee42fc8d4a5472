import test from 'ava';
import { connectionsPerListener, descriptorsMax } from '../../../server/startup/listeners.js';

test('connections leave file descriptors for the stores', (t) => {
  t.is(connectionsPerListener(10_000, 3, 1_000_000), 10_000);
  t.is(connectionsPerListener(10_000, 3, 20_000), 6166);
  t.is(connectionsPerListener(10_000, 1, 1024), 512);
  t.is(connectionsPerListener(10_000, 3, 2), 1);
});

test('the limit of file descriptors is read from Linux', (t) => {
  const max = descriptorsMax();
  if (process.platform === 'linux') t.true(max !== undefined && max > 0);
  else t.is(max, undefined);
});
