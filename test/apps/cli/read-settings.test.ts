import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import test from 'ava';
import fc from 'fast-check';
import { stringify } from 'yaml';
import { parseSettings, readSettings } from '../../../apps/cli/config/read-settings.js';
import { LineError } from '../../../apps/cli/files/entry.js';
import { directory } from './kv.js';
import { longTest } from '../../support/size.js';

const read = async (file: string, text: string, asJson = false) =>
  Object.fromEntries((await parseSettings(file, text, { asJson })).values);

test('the settings of a .env file are those that dotenv gives an application', async (t) => {
  const lines = [
    '# the API',
    'export A=1.10',
    ' B = two words # why',
    'C=',
    'D="x\\ny#z"',
    "PEM='one",
    '',
    "two=='",
  ];
  const text = [...lines, 'E="{"a":1}"', 'F="Shop" <shop@example.com>', "G='${A}'"].join('\r\n');
  const { values, warnings } = await parseSettings('.env.production', text);
  t.deepEqual(Object.fromEntries(values), {
    A: '1.10',
    B: 'two words',
    C: '',
    D: 'x\ny#z',
    PEM: 'one\n\ntwo==',
    E: '{"a":1}',
    F: '"Shop" <shop@example.com>',
    G: '${A}',
  });
  t.deepEqual(warnings, []);
});

test('settings keep their digits, and nested ones become JSON', async (t) => {
  const yaml =
    'v: 1.10\nmode: 0755\nno: no\nday: 2026-01-02\na: &a {v: 1.10, mode: 0755}\nb:\n  <<: *a\n  v: [~]\n---\n';
  t.deepEqual(await read('a.yml', yaml), {
    v: '1.10',
    mode: '0755',
    no: 'no',
    day: '2026-01-02',
    a: '{"v":1.10,"mode":"0755"}',
    b: '{"v":[null],"mode":"0755"}',
  });
  const json = '// flags\n{"id": 12345678901234567890,\t"s": "x", "n": null, "l": [1.10, true,],}';
  const expected = { id: '12345678901234567890', s: 'x', n: 'null', l: '[1.10,true]' };
  t.deepEqual(await read('a.json', json), expected);
  t.deepEqual(await read('a.json', json, true), { ...expected, s: '"x"' });
});

test('the first line tells the format of settings from a pipe', async (t) => {
  for (const text of ['# a: b\nA=x: y', '\n{"A": "x: y"}', '---\nA: "x: y"', 'A: >-\n  x: y'])
    t.deepEqual(await read('/dev/fd/63', text), { A: 'x: y' });
});

test('a setting that would not be what its author meant is refused, without its text', async (t) => {
  for (const [file, text, message] of [
    ['a.env', 'A=1\nPW=hunter#2', /^line 2: a # would cut this value off/],
    ['a.env', 'PW=#hunter', /^line 1: a # would cut this value off/],
    ['a.env', 'PW=${hunter}/x', /^line 1: variables in values are not expanded/],
    ['a.yaml', 'A: 1\nPW: #hunter', /^line 2: a value that begins with # or &/],
    ['a.yaml', 'PW: &hunter\nA: 1', /^line 1: a value that begins with # or &/],
    ['a.yaml', 'db:\n  PW: #hunter\n  A: 1', /^line 2: a value that begins with # or &/],
  ] as const) {
    const error = await t.throwsAsync(parseSettings(file, text), { instanceOf: LineError }, text);
    t.regex(`line ${error.line}: ${error.message}`, message);
    t.notRegex(error.message, /hunter/);
  }
});

test('comments, empty values and overrides are accepted', async (t) => {
  const yaml = 'A:\n#B: 1\nC: # none yet\nD: #pool\n  size: 1\nE: 1 #one';
  t.deepEqual(await read('a.yaml', yaml), { A: '', C: '', D: '{"size":1}', E: '1' });
  const { values, warnings } = await parseSettings('a.env', 'PW="a\nb"\nPW=hunter');
  t.is(values.get('PW'), 'hunter');
  t.regex(warnings.join(), /^line 3: this name is also on line 1; the last value wins$/);
});

test('a .env value that other loaders expand or unescape is refused', async (t) => {
  for (const [text, reason] of [
    ['http://$HOST/x', /variables/],
    ['$USER$HOST/a/path/as/long/as/a/hash', /variables/],
    ['"it\'s ${H}"', /variables/],
    ['"#1\n$host"', /variables/],
    ['$(hostname)', /variables/],
    ['"{\\"a\\":1}"', /backslash/],
    ['"pa\\$s"', /backslash/],
    ['pa\\$s', /backslash/],
    ['"a\\\\b"', /backslash/],
    ["'it\\'s'", /backslash/],
  ] as const) {
    const error = await t.throwsAsync(
      parseSettings('.env', `A=1\nV=${text}`),
      { instanceOf: LineError },
      text,
    );
    t.is(error.line, 2);
    t.regex(error.message, reason);
  }
});

test('a backslash that an export writes in double quotes is kept', async (t) => {
  t.deepEqual(await read('.env', String.raw`V="it's C:\temp\'"`), { V: String.raw`it's C:\temp\'` });
});

test('hashes, PEM keys and values in single quotes get no warning', async (t) => {
  const digest = 'N9qo8uLOickgx2ZMRZoMye/IjZAg.cfl7p92';
  const schemes = [
    '$2b$10',
    '$argon2id$v=19$m=65536,t=3,p=4$c2FsdA',
    'ann:$apr1$Salt',
    '$P',
    'pbkdf2_sha256$600000$Salt',
    'scrypt:32768:8:1$Salt',
    'SCRAM-SHA-256$4096:c2FsdA==',
  ];
  for (const text of [
    ...schemes.flatMap((scheme) => [`${scheme}$${digest}`, `"${scheme}$${digest}"`]),
    ...['\n', '\\n', '\\r\\n'].map((end) => `"-----BEGIN KEY-----${end}${digest}${end}-----END KEY-----"`),
    ...["'$HOST \\\" \\$'", '1 # or $PORT', '"1" # or ${PORT}', '$5', '^a+$', 'C:\\temp'],
  ])
    t.deepEqual((await parseSettings('.env', `V=${text}`)).warnings, [], text);
});

test('broken settings are refused with their place, and without their text', async (t) => {
  for (const [file, text, message] of [
    ['a.env', 'A="x\ny"\nPW hunter\nB=2', /^line 3: expected NAME=value/],
    ['a.env', 'A:\nPW=hunter', /^line 1: expected NAME=value/],
    ['a.env', 'PW="hunter\nB="2"', /^line 1: .* no closing quote/],
    ['a.env', '__proto__=hunter', /^line 1: dotenv ignores/],
    ['a.env', '# hunter\n', /no settings/],
    ['a.json', '{"A": 1,\n"PW": hunter}', /^line 2: invalid JSON \(invalid symbol\)/],
    ['a.json', '{"PW": "hunter"', /^line 1: invalid JSON/],
    ['a.json', '{"A": 1}\n{"PW": "hunter"}', /^line 2: invalid JSON/],
    ['a.json', '{"PW": 1,\n"PW": "hunter"}', /^line 2: duplicate name/],
    ['a.json', '["hunter"]', /kv import/],
    ['a.json', '{"": "hunter"}', /an empty name/],
    ['a.json', '', /no settings/],
    ['a.json', '{}', /no settings/],
    ['a.yaml', '---\n', /no settings/],
    ['a.yaml', 'A: 1\nPW: *hunter', /^line 2: .* alias/],
    ['a.yaml', 'PW: &hunter [*hunter]', /^line 1: this alias/],
    ['a.yaml', 'A: 1\nPW: !hunter', /^line 2: .* tag/],
    ['a.yaml', 'A: 1\nPW: hunter: 2', /^line 2: invalid YAML/],
    ['a.yaml', 'PW: {{ hunter }}', /^line 1: invalid YAML/],
    ['a.yaml', 'A: 1\n---\nPW: hunter', /^line 2: a second YAML document/],
    ['a.yaml', 'PW:\u00a0hunter\nA: 1', /^line 1: this line has a no-break space/],
    ['a.toml', 'PW = "hunter"', /--format/],
  ] as const) {
    const error = await t.throwsAsync(parseSettings(file, text), undefined, text);
    t.regex(`line ${(error as LineError).line}: ${error.message}`, message);
    t.notRegex(error.message, /hunter/);
  }
});

test('settings are read as PowerShell saves them, and an error names their file', async (t) => {
  const file = join(await directory(t), 'api.env');
  const context = { isPrompt: false, signal: new AbortController().signal };
  await writeFile(file, '\ufeffCITY=Zürich\r\n', 'utf16le');
  t.deepEqual(await readSettings(file, {}, context), new Map([['CITY', 'Zürich']]));
  await t.throwsAsync(readSettings(file, { format: 'json' }, context), { message: /api\.env, line 1: / });
});

longTest('any settings that are written as JSON or YAML read back', async (t) => {
  const objects = fc.dictionary(fc.stringMatching(/^[\w./ -]+$/), fc.jsonValue({ maxDepth: 2 }), {
    minKeys: 1,
  });
  await fc.assert(
    fc.asyncProperty(objects, async (object) => {
      const json = JSON.stringify(object, null, '\t');
      const expected = Object.entries(object).map(([name, value]) => [name, JSON.stringify(value)]);
      t.deepEqual(await read('a.json', json, true), Object.fromEntries(expected));
      t.deepEqual(await read('a.yaml', stringify(JSON.parse(json)), true), Object.fromEntries(expected));
    }),
    { numRuns: 40 },
  );
});

test('no line of a .env file is skipped in silence', async (t) => {
  const pieces = fc.string({ unit: fc.constantFrom('=', '"', "'", '`', '\\', ' ', ':', 'x'), maxLength: 4 });
  const lines = fc.array(fc.tuple(fc.constantFrom('=', '=', '="', ': ', ''), pieces), {
    minLength: 1,
    maxLength: 4,
  });
  await fc.assert(
    fc.asyncProperty(lines, async (drawn) => {
      const text = drawn.map((parts, at) => `N${at}${parts.join('')}`).join('\n');
      await read('.env', text).then(
        (values) => t.is(JSON.stringify(values).match(/N\d/g)?.length, drawn.length, text),
        (error: unknown) => t.true(error instanceof LineError),
      );
    }),
    { numRuns: 500 },
  );
});

test('the byte order mark of a joined file is not part of a name', async (t) => {
  t.deepEqual(await read('all.yaml', 'a: 1\r\n\ufeffb: 2\n\ufeff# c\nc: 3\n'), { a: '1', b: '2', c: '3' });
  t.deepEqual(await read('all.env', 'a=1\r\n\ufeffb=2\n\ufeff# c\nc=3\n'), { a: '1', b: '2', c: '3' });
});
