/** Parses endpoints, without a connection. */

import test from 'ava';
import { settingsOf } from '../../client/settings.js';

test('an endpoint with a mistyped scheme is refused, and not taken for a host', (t) => {
  const mistyped = ['htp:/x', 'HTTP:/x:1', 'htps//x:1', 'http:\\\\x:1', 'unix:/run/kv.sock'];
  for (const endpoints of mistyped)
    t.throws(
      () => settingsOf({ endpoints }),
      { message: /^endpoints must be strings of the form http:\/\/host:port.*, whose scheme is wrong$/ },
      endpoints,
    );
});

test('a host without a scheme may have a path', (t) => {
  const endpoints = ['proxy/kv', 'proxy:81/kv', 'proxy//', 'kv.test:/a', '[::1]:81', 'proxy/@app/kv@1'];
  t.deepEqual(settingsOf({ endpoints }).endpoints, [
    'http://proxy/kv',
    'http://proxy:81/kv',
    'http://proxy',
    'http://kv.test/a',
    'http://[::1]:81',
    'http://proxy/@app/kv@1',
  ]);
});

test('a token in an endpoint is refused and not shown, also if it looks like a part of an address', (t) => {
  for (const endpoints of [
    'http://s3cret/s3cret=@host:1',
    'http://app:12/s3cret@host:1',
    's3cret@host',
    'http://app:s3cret%40host:1',
    'http://host:1?s3cret',
    'host=a pwd=s3cret',
    'app:s3cret://x@host:1',
  ]) {
    const { message } = t.throws(() => settingsOf({ endpoints }), { message: /as auth\.token$/ }, endpoints);
    t.notRegex(message, /s3cret/);
  }
});
