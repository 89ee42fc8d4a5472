/** Which variables a reload reads anew, and which settings it reports as fixed. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import test, { type ExecutionContext } from 'ava';
import { ConfigError } from '../../configs/problem.js';
import { createReloader, findSystemdProblems } from '../../configs/reload.js';
import { fileWith } from './fixture.js';

const [OLD, NEW] = ['old-secret-0123456789', 'new-secret-0123456789'];
const FILE = "raft: { nodeID: n1 }\nauth: { peerSecret: '${SECRET}' }\n";
const FIXED = [{ setting: 'auth.peerSecret', variable: 'SECRET' }];

/** Starts with these variables in the file and the process. The result reloads a new file. */
function start(t: ExecutionContext, text: string, env: NodeJS.ProcessEnv, isOption = false) {
  const config = fileWith(t, FILE);
  const envFile = config.replace(/yaml$/, isOption ? 'vars' : 'env');
  writeFileSync(envFile, text);
  const reload = createReloader({ config, envFile: isOption ? envFile : undefined }, env, '/');
  return (next: string | Buffer | undefined) => {
    if (next === undefined) rmSync(envFile);
    else writeFileSync(envFile, next);
    const { config: loaded, fixed } = reload();
    return { secret: loaded.auth.peerSecret, level: loaded.raft.logLevel, fixed };
  };
}

test('a reload reads a file anew whose variables were copied into the environment', (t) => {
  for (const isOption of [false, true]) {
    const reload = start(
      t,
      `SECRET="${OLD}"\nKV_LOG_LEVEL=warn\n`,
      { SECRET: OLD, KV_LOG_LEVEL: 'warn' },
      isOption,
    );
    t.deepEqual(reload(`SECRET=${NEW}\n`), { secret: NEW, level: 'info', fixed: [] });
    t.like(reload(`SECRET='${NEW}'\nKV_LOG_LEVEL=debug\nOTHER='a#1'\n`), { secret: NEW, level: 'debug' });
    for (const value of [`${NEW}#1`, `${NEW}\\1`])
      t.throws(() => reload(`SECRET=${value}\n`), { message: /:1: SECRET: .* in single quotes/ });
    t.throws(() => reload(undefined), {
      instanceOf: ConfigError,
      message: isOption ? /can't be read/ : /SECRET is not set/,
    });
  }
});

const SERVICE = { INVOCATION_ID: '0123456789abcdef0123456789abcdef', SECRET: OLD };

test('under systemd, a reload reads the values that a restart would get', (t) => {
  // The second line has never taken effect, and is no reason to refuse a reload.
  const reload = start(t, `SECRET=${OLD}\nexport KV_LOG_LEVEL=warn\n`, SERVICE);
  const cases = [
    [`SECRET=${NEW}\nexport KV_LOG_LEVEL=warn\n`, NEW],
    [`\ufeff# a=b\r\n; SECRET=no\r\n  SECRET = ${NEW} \r\n`, NEW],
    [`\ufeff# a comment\nSECRET=${NEW}`, NEW],
    [`SECRET=${NEW}\\\n1\\2`, `${NEW}12`],
    [`SECRET="${NEW}\\\n1" '2'3`, `${NEW}123`],
    [`SECRET=${NEW}\nNOTE=a#1\\\nKV_LOG_LEVEL=debug\n`, NEW],
    [`SECRET=${NEW}\nNOTE='a\nKV_LOG_LEVEL=debug\n'`, NEW],
  ];
  for (const [text, secret] of cases) t.deepEqual(reload(text), { secret, level: 'info', fixed: [] }, text);
  t.throws(() => reload(undefined), { message: /SECRET is not set/ });
});

test('under systemd, a reload refuses a new line that a restart would drop or misread', (t) => {
  const reload = start(t, `SECRET=${OLD}\n`, SERVICE);
  const cases = [
    [`export SECRET=${NEW}\n`, /node\.env:1: SECRET: systemd ignores a line with "export"/],
    [`SECRET=${NEW}\r\n\r\nset KV_LOG_LEVEL=warn`, /:3: KV_LOG_LEVEL: systemd ignores this line/],
    [`SECRET=${NEW}\nKV_LOG_LEVEL debug`, /:2: systemd ignores a line without =/],
    [`SECRET=${OLD}\n${NEW}\n`, /:2: systemd ignores a line without =/],
    [`\ufeffSECRET=${NEW}\n`, /:1: SECRET: .* byte order mark/],
    [Buffer.from(`\ufeffSECRET=${NEW}\n`, 'utf16le'), /can't read UTF-16/],
    [`SECRET=${NEW} # new\n`, /:1: SECRET: systemd treats the comment as part of the value/],
    [`SECRET="${NEW}" # new\n`, /:1: SECRET: systemd treats the comment/],
    [`NOTE='a\nSECRET=${NEW}\n`, /:1: NOTE: the value has no closing quote/],
    [`# C:\\\nSECRET=${NEW}\n`, /:2: SECRET: systemd before version 254/],
  ] as const;
  for (const [text, message] of cases) {
    const error = t.throws(() => reload(text), { instanceOf: ConfigError, message });
    t.false(error.message.includes(NEW));
  }
});

test('an ignored line for a variable that is set anyway does not pass for the work of a shell', (t) => {
  const reload = start(t, `SECRET=${OLD}\nexport PATH=/opt/bin\n`, { ...SERVICE, PATH: '/usr/bin' });
  t.throws(() => reload(`export SECRET=${NEW}\n`), {
    message: /SECRET: systemd ignores a line with "export"/,
  });
});

test('a reload accepts "export" if a restart reads it too', (t) => {
  const [before, after] = [`export SECRET=${OLD}\n`, `export SECRET=${NEW}\n`];
  const expected = { secret: NEW, level: 'info', fixed: [] };
  t.deepEqual(start(t, before, { SECRET: OLD })(after), expected, 'a shell');
  t.deepEqual(start(t, `SECRET=${OLD}\n`, { SECRET: OLD })(after), expected, 'a shell with set -a');
  t.deepEqual(start(t, `A=1\n${before}`, { A: '1', ...SERVICE })(after), expected, 'a shell in a unit');
  t.deepEqual(start(t, `SECRET=${OLD}\n`, SERVICE, true)(after), expected, '--env-file in a unit');
});

test('a check of node.env names the lines that systemd would drop', (t) => {
  const config = fileWith(t, FILE);
  for (const [extension, count] of [
    ['env', 1],
    ['vars', 0],
  ] as const) {
    const envFile = config.replace(/yaml$/, extension);
    writeFileSync(envFile, `A=1\nexport SECRET=${OLD}\n`);
    t.is(findSystemdProblems({ config, envFile }).length, count);
  }
});

test('a check of node.env names the values that systemd reads differently', (t) => {
  const config = fileWith(t, FILE);
  const envFile = config.replace(/yaml$/, 'env');
  const check = (value: string): string[] => {
    writeFileSync(envFile, `SECRET=${value}\n`);
    return findSystemdProblems({ config, envFile });
  };
  for (const value of ['a\\b', '"a\\nb"', '`a`', '"a"b', 'a\\\nb', "'a\nb'"])
    t.regex(check(value).join(), /^[^,]*:1: SECRET: systemd passes a different value than/, value);
  for (const value of ['a', '"a b"', "'a\\b#'", '']) t.deepEqual(check(value), [], value);
});

test('a reload keeps and reports a variable that has not come from the file', (t) => {
  const cases = ['', 'SECRET=another-secret-0123456789\n', `SECRET=${OLD}\nKV_LOG_LEVEL=warn\n`];
  for (const text of cases)
    t.deepEqual(start(t, text, { SECRET: OLD })(`SECRET=${NEW}\nKV_LOG_LEVEL=warn\n`), {
      secret: OLD,
      level: 'info',
      fixed: FIXED,
    });
  t.deepEqual(start(t, `SECRET=${OLD}\n`, { SECRET: OLD, KV_LOG_LEVEL: 'warn' })(`SECRET=${NEW}\n`), {
    secret: NEW,
    level: 'warn',
    fixed: [{ setting: 'raft.logLevel', variable: 'KV_LOG_LEVEL' }],
  });
});

test('a reload reports the key of S3 that comes from the variables of AWS', (t) => {
  const config = fileWith(t, 'raft: { nodeID: n1 }\nbackups: { to: "s3://bucket/a" }\n');
  t.deepEqual(createReloader({ config }, { AWS_ACCESS_KEY_ID: 'id' }, '/')().fixed, [
    { setting: 'backups.s3.accessKeyId', variable: 'AWS_ACCESS_KEY_ID' },
  ]);
});

test('under systemd, a reload reads a file that had no variables at the start', (t) => {
  for (const text of [undefined, '', '# KV_AUTH_PEER_SECRET=\n']) {
    const config = fileWith(t, 'raft: { nodeID: n1 }\n');
    const envFile = config.replace(/yaml$/, 'env');
    if (text !== undefined) writeFileSync(envFile, text);
    const reload = createReloader({ config }, { INVOCATION_ID: SERVICE.INVOCATION_ID }, '/');
    writeFileSync(envFile, `KV_AUTH_PEER_SECRET=${NEW}\n`);
    t.is(reload().config.auth.peerSecret, NEW, text);
  }
});

test("under systemd, a file that the node can't read doesn't block a reload", (t) => {
  const config = fileWith(t, FILE);
  mkdirSync(config.replace(/yaml$/, 'env'));
  t.deepEqual(createReloader({ config }, SERVICE, '/')().fixed, FIXED);
});
