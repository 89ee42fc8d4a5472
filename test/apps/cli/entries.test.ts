/**
 * What an import reads: files as editors, Windows and spreadsheets save them, and as people type
 * them.
 */

import { gzipSync } from 'node:zlib';
import test from 'ava';
import fc from 'fast-check';
import { parseEntry, LineError, type Entry } from '../../../apps/cli/files/entry.js';
import { headOf, readEntries, textOfEntry, type ReadOptions } from '../../../apps/cli/files/formats.js';
import { FILE_FORMATS, parseDuration, parseEncoding, parseTtl } from '../../../apps/cli/options.js';
import { anyCharacter } from '../../support/any-character.js';
import { bySize, longTest } from '../../support/size.js';
import { CONVERTED_CELLS, PLAIN_CELLS } from './spreadsheet-cells.js';

async function* streamOf(chunks: Iterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  for (const chunk of chunks) yield chunk;
  await Promise.resolve();
}

/** Lines and entries. */
async function read(
  input: string | Buffer | Iterable<Uint8Array>,
  options?: ReadOptions,
): Promise<[line: number, key: string, value: unknown][]> {
  const chunks = typeof input === 'string' || Buffer.isBuffer(input) ? [Buffer.from(input as string)] : input;
  const found: [number, string, unknown][] = [];
  for await (const { line, entry } of readEntries(streamOf(chunks), options))
    found.push([line, entry.key, entry.value]);
  return found;
}

const utf16 = (text: string) => Buffer.from(text, 'utf16le');

test('Korean and Chinese encodings include the characters that Windows and Hong Kong add', async (t) => {
  const cases = { 'euc-kr': ['8c63b0a2', '똠각'], big5: ['9df2a440', '𨋢一'] } as const;
  for (const [encoding, [hex, text]] of Object.entries(cases)) {
    const bytes = Buffer.concat([Buffer.from('key,value\na,'), Buffer.from(hex, 'hex')]);
    const oneByOne = [...bytes].map((byte) => Buffer.of(byte));
    for (const input of [bytes, oneByOne]) t.deepEqual(await read(input, { encoding }), [[2, 'a', text]]);
  }
});

test('the byte order mark of a joined CSV file is dropped, but not one in quotes', async (t) => {
  for (const end of ['\n', '\r\n']) {
    const files = ['key,value\na,"1"', 'b,2', '"c",3', '"key","value"\n"\ufeffd","4\n\ufeff"', 'e,5'];
    const bytes = Buffer.from(files.map((file) => `\ufeff${file}${end}`).join(''));
    for (const input of [bytes, [...bytes].map((byte) => Buffer.of(byte))])
      t.deepEqual(await read(input), [
        [2, 'a', '1'],
        [3, 'b', '2'],
        [4, 'c', '3'],
        [6, '\ufeffd', '4\n\ufeff'],
        [8, 'e', '5'],
      ]);
  }
});

test('UTF-16 without a byte order mark needs its encoding', async (t) => {
  for (const text of ['key,value\r\na,Ada\r\n', '{"key":"a","value":"Ada"}\r\n']) {
    await t.throwsAsync(read(utf16(text)), { message: /NUL characters.*as UTF-8/ });
    t.like(await read(utf16(text), { encoding: 'utf-16le' }), [{ 1: 'a', 2: 'Ada' }]);
  }
});

test('a rejected line with NUL characters names the encoding as the cause', async (t) => {
  const utf32 = Buffer.from(Uint32Array.from('\ufeffkey,value\na,b\n', (one) => one.charCodeAt(0)).buffer);
  const appended = [Buffer.from('key,value\r\na,1\r\n'), utf16('b,2\r\n')];
  const appendedJson = [Buffer.from('{"key":"a","value":"1"}\n'), utf16('{"key":"b","value":"2"}\r\n')];
  for (const input of [utf32, appended, appendedJson])
    await t.throwsAsync(read(input), { instanceOf: LineError, message: /NUL characters.*as UTF-8/ });
  t.deepEqual(await read('key,value\na,x\0y\n'), [[2, 'a', 'x\0y']]);
  await t.throwsAsync(read('key,value\na,x\0y\nb\n'), { message: /^expected one of/ });
});

test('unambiguous tables are read', async (t) => {
  const cases: [string, string | Buffer, string[][]][] = [
    [
      'CRLF behind a head that ends with LF',
      'key,value\na,Ada\r\nb,Bob\r\n',
      [
        ['a', 'Ada'],
        ['b', 'Bob'],
      ],
    ],
    [
      'LF behind CRLF',
      'key,value\r\na,Ada\nb,Bob\n',
      [
        ['a', 'Ada'],
        ['b', 'Bob'],
      ],
    ],
    [
      'CR alone',
      'key,value\ra,Ada\rb,Bob',
      [
        ['a', 'Ada'],
        ['b', 'Bob'],
      ],
    ],
    [
      'empty lines',
      '\r\nkey,value\r\na,1\r\n\r\nb,2\r\n  \r\n,\r\n',
      [
        ['a', '1'],
        ['b', '2'],
      ],
    ],
    [
      'semicolons',
      'key;value\r\na;Ada\r\nb;"M, J; K"\r\n',
      [
        ['a', 'Ada'],
        ['b', 'M, J; K'],
      ],
    ],
    ['tabs', 'key\tvalue\r\na\tAda, "Bob"\r\n'.replaceAll('"', ''), [['a', 'Ada, Bob']]],
    ['a separator that is named', 'sep=;\r\nkey;value\r\na;1,5\r\n', [['a', '1,5']]],
    ['a head as people type it', '\ufeffKey, Value ,,\r\na,Ada,,\r\n', [['a', 'Ada']]],
    ['UTF-16 with a BOM', utf16('\ufeffkey,value\r\na,Zoë\r\n'), [['a', 'Zoë']]],
    ['UTF-16, the other way round', utf16('\ufeffkey,value\na,Zoë').swap16(), [['a', 'Zoë']]],
    ['compressed', gzipSync('key,value\na,1\n'), [['a', '1']]],
    [
      'other columns first',
      'ttlMs,value,key\n,1,a\n5,2,b\n',
      [
        ['a', '1'],
        ['b', '2'],
      ],
    ],
    [
      'spaces behind the commas',
      'key, value, ttlMs\na, Ada, \nb, "B, C", 5\n',
      [
        ['a', 'Ada'],
        ['b', 'B, C'],
      ],
    ],
    ['quotes in quotes', 'key,value\na,"x ""y"""\n', [['a', 'x "y"']]],
    ['spaces that belong to a value', 'key,value\na, Ada \n', [['a', ' Ada ']]],
    ['nothing', '', []],
    ['no rows', 'key,value\n', []],
  ];
  for (const [what, text, expected] of cases) {
    const found = (await read(text)).map(([, ...entry]) => entry);
    t.deepEqual(found, expected as [string, unknown][], what);
  }
  t.deepEqual(await read(Buffer.from('key,value\na,Zo\xeb', 'latin1'), { encoding: 'windows-1252' }), [
    [2, 'a', 'Zoë'],
  ]);
});

test('titles, repeated headers and other columns are left out, and named', async (t) => {
  const ignored: string[] = [];
  const onIgnored = (line: number, what: string) => void ignored.push(`${line}: ${what}`);
  const table = 'Hosts; May\n\nkey;value;owner\nweb;5" disk;\nKey;Value;Owner\ndb;2;Kim\n';
  t.deepEqual(await read(table, { onIgnored }), [
    [4, 'web', '5" disk'],
    [6, 'db', '2'],
  ]);
  t.deepEqual(await read('{"key":"k","value":"v","ttlMs":null,"revision":"7"}', { onIgnored }), [
    [1, 'k', 'v'],
  ]);
  t.deepEqual(ignored, [
    '1: "Hosts; May", which is above the header',
    '3: the column "owner"',
    '5: a repeated header',
    '5: the column "Owner"',
    '1: the field "revision"',
  ]);
});

test('quotes in a cell of TSV are text, unless they enclose it', async (t) => {
  t.deepEqual(await read('key\tvalue\nx\t["p","q"]\ny\t"r ""s"""\n'), [
    [2, 'x', '["p","q"]'],
    [3, 'y', 'r "s"'],
  ]);
});

test('unambiguous JSON is read', async (t) => {
  const cases: [string, string][] = [
    ['lines', '{"key":"a","value":"1"}\n{"key":"b","value":"}{"}\n'],
    [
      'blank lines, CRLF, a BOM, no last line end',
      '\ufeff\r\n{"key":"a","value":"1"}\r\n \r\n{"key":"b","value":"}{"}',
    ],
    ['an array', '[{"key":"a","value":"1"},{"key":"b","value":"}{"}]'],
    ['an array over lines', '[\n  {\n "key": "a",\n "value": "1"\n },\n {"key": "b", "value": "}{"},\n]\n'],
    ['objects over lines', '{\n"key": "a",\n"value": "1"\n}\n{\n"key": "b",\n"value": "}{"\n}'],
    ['names in capitals', '{"Key":"a","Value":"1"}\n{"KEY":"b","VALUE":"}{"}'],
  ];
  for (const [what, text] of cases) {
    const found = (await read(text)).map(([, ...entry]) => entry);
    t.deepEqual(
      found,
      [
        ['a', '1'],
        ['b', '}{'],
      ],
      what,
    );
  }
  t.deepEqual(await read('[\n\n{"key":"a","value":"\\"\\\\"}\n]'), [[3, 'a', '"\\']]);
  t.deepEqual(await read('{"key":"a","value":"\u2028"}\n'), [[1, 'a', '\u2028']]);
});

test('exports of Consul and etcd are decoded from base64', async (t) => {
  const ignored: string[] = [];
  const onIgnored = (_line: number, what: string) => void ignored.push(what);
  const bytes = (text: string): Buffer => Buffer.from(text);
  const cases: [string, [string, unknown][]][] = [
    [
      '[\n\t{\n\t\t"key": "db/host",\n\t\t"flags": 0,\n\t\t"value": "cGcx"\n\t},{"key":"db/","flags":7,"value":""}]',
      [
        ['db/host', bytes('pg1')],
        ['db/', bytes('')],
      ],
    ],
    [
      '[{"LockIndex":0,"Key":"a","Flags":0,"Value":"/wA=","ModifyIndex":9},{"Key":"b/","Flags":0,"Value":null}]',
      [
        ['a', Buffer.of(0xff, 0)],
        ['b/', bytes('')],
      ],
    ],
    [
      '{"key":"L2E=","create_revision":2,"mod_revision":3,"version":2,"value":"b25l"}\n{"key":"L2I=","mod_revision":"4"}',
      [
        ['/a', bytes('one')],
        ['/b', bytes('')],
      ],
    ],
    ['{"key":"a","value":"text","flags":"beta"}', [['a', 'text']]],
    ['{"key":"a","value":"blue","flags":null}', [['a', 'blue']]],
    ['key,value,flags\na,not base64,0\n', [['a', 'not base64']]],
  ];
  for (const [text, expected] of cases)
    t.deepEqual(
      (await read(text, { onIgnored })).map(([, ...entry]) => entry),
      expected,
      text,
    );
  t.is(ignored[0], 'the field "flags"; this is an export from Consul, so its base64 is decoded');
});

test('a time to live may have the exponent that a spreadsheet gives it', async (t) => {
  const found: unknown[] = [];
  const table = 'key;value;ttlMs\na;1;6.048E+08\nb;1;3,6E+06\nc;1;1e3\nd;1;1.1E+03\n';
  for await (const { entry } of readEntries(streamOf([Buffer.from(table)]))) found.push(entry.ttlMs);
  t.deepEqual(found, [604_800_000, 3_600_000, 1000, 1100]);
});

test('refused input: the line, the cause and the remedy', async (t) => {
  const cases: [string | Buffer, number, RegExp][] = [
    ['a,1\nb,2\n', 1, /is not JSON, and has no "key" column; the header must list the columns key and value/],
    ['# made today\n{"key":"a","value":"1"}', 1, /is not JSON, and has no "key" column/],
    ['key,value,TTL\na,1,60', 1, /unknown column "TTL": use "ttlMs" for a time to live in milliseconds/],
    ['a,1\nkey,value\nz,2', 1, /"a,1" is above the header, but looks like an entry/],
    ['key,value,valueBase64\na,new,b2xk', 2, /both "value" and "valueBase64" are set/],
    ['key,value,note\na,1,5,\n', 2, /more cells than there are columns/],
    ['key,value,note\na,{"x":1,"y":2}\n', 2, /quotes .* are ambiguous/],
    ['key\tvalue\na\t"open\nb\t{"x":1}\n', 2, /quotes .* are ambiguous/],
    ['key,value,ttlMs\na,x,5\nTotal,,5\n', 3, /the total row of a spreadsheet/],
    ['key\na\n', 1, /a column is missing/],
    ['key,value,Value\na,1,2', 1, /duplicate column "value"/],
    ['key,value\na,1\n,2\n', 3, /"key" must not be empty/],
    ['key,value\na,1,2\n', 2, /there is no column for "2": quote values that contain ","/],
    ['key,value,\na,1,2\n', 2, /there is no column for "2"/],
    ['key,value\na\n', 2, /expected one of "value"/],
    ['key,value\na,"x\r\ny"\r\nb,"x\r\ny"\r\n,1', 6, /"key" must not be empty/],
    ['key,value\n\n"a,1\nb,2\nc,3\n', 3, /missing a closing quote/],
    ['key,value,ttlMs\na,1,60.000\n', 2, /"ttlMs" must be a positive integer/],
    [Buffer.from('key,value\na,1\nb,M\xfcller\n', 'latin1'), 3, /not UTF-8: .*--encoding windows-1252/],
    ['{"key":"a","value":"1"}\n{"key":"b"', 2, /not JSON/],
    ['{"key":"a","value":"1"\n{"key":"b","value":"1"}\n', 1, /is missing its "}"/],
    ['{"key":"a","value":"1}\n{"key":"b","value":"1"}\n', 1, /not JSON/],
    ['{"key":"a","value":{"x":1}}', 1, /"value" must be a string: write "{\\"x\\":1}"/],
    ['{\n"key":"a",\n"value":{\n"x":1}}', 1, /has a nested object .* "value" as strings/],
    ['[{"key":"a","value":"1"}\n', 2, /no closing "]": is the file truncated\?/],
    ['{"key":"a","value":5}', 1, /"value" must be a string: write "5"/],
    ['{"key":"a","value":7587869753155676165}', 1, /"value" must be a string: put it in quotes$/],
    ['{"key":"a","value":"1"}\n{"key":"b","value":"1","v\\u0061lue":"2"}', 2, /duplicate field "value"/],
    ['key,value,ttlMs\na,1,1.2345E+03\n', 2, /"ttlMs" must be a positive integer/],
    ['{"key":"a","flags":0,"value":"plain text"}', 1, /export from Consul, but "value" is not base64/],
    ['{"key":"/plain","mod_revision":3,"value":"text"}', 1, /export from etcd, but "key" is not base64/],
    ['{"header":{"revision":3},"kvs":[{"key":"YQ=="}],"count":1}', 1, /etcd response: use --from-etcd/],
    ['key,flags,value\na,0,cGcx\n', 2, /export from Consul, .* rename the column "value" to "valueBase64"/],
    ['{"key":"a","flags":null,"value":"cGcx"}', 1, /"flags" is not a number, .* Consul .*"value" looks like/],
    ['{"key":"a","flags":"x","value":"/wA="}', 1, /"flags" is not a number/],
    ['key,flags,value\na,,cGcx\n', 2, /"flags" is not a number/],
    ['{"key":"L2E=","mod_revision":null,"value":""}', 1, /"mod_revision" is not a number, .* etcd .*"key"/],
    ['key,value,mod_revision\nYQ==,,3\n', 2, /export from etcd, .* import it as JSON/],
    [
      '{"key":"a","value":"cGcx","valueEncoding":"base64"}',
      1,
      /"valueEncoding" says that the value is encoded/,
    ],
    ['key,value,is_binary\na,x,false\nb,cGcx,TRUE\n', 3, /"is_binary" says that the value is encoded/],
  ];
  for (const [text, line, message] of cases) {
    const error = await t.throwsAsync(read(text), { message }, String(text));
    t.is(error instanceof LineError ? error.line : undefined, line, String(text));
  }
  const bolt = Buffer.concat([Buffer.alloc(16), Buffer.from('edda0ced', 'hex')]);
  for (const snapshot of [bolt, gzipSync(bolt)])
    await t.throwsAsync(read(snapshot), { message: /an etcd snapshot: use `kv import --from-etcd/ });
  await t.throwsAsync(read('qkvsnap\n...'), { message: /this is a backup: use `kv restore`/ });
  await t.throwsAsync(read('PK\u0003\u0004rest of it'), { message: /save the sheet as "CSV UTF-8"/ });
  await t.throwsAsync(read('nonsense', { format: 'jsonl' }), { message: /not JSON/ });
});

longTest('an endless record is refused with the line on which it begins', async (t) => {
  const fitsRecord = (characters: number) => Promise.resolve(characters <= 200_000);
  const starts = {
    ['{"key":"a","value":"1"}\n'.repeat(1000) + '{"key":\n"']: 1001,
    ['Title\n\nkey,value\r\n' + 'a,"1\r\n2"\r\n\r\n'.repeat(1000) + 'b,"\n']: 3004,
  };
  for (const [start, line] of Object.entries(starts)) {
    function* endless(): Generator<Buffer> {
      for (const part of start.match(/[^]{1,1000}/g)!) yield Buffer.from(part);
      for (let parts = 0; parts < 1000; parts += 1) yield Buffer.alloc(1000, 'x');
      t.fail('it reads on');
    }
    t.like(await t.throwsAsync(read(endless(), { fitsRecord }), { message: /is too long/ }), { line });
  }
});

test("a byte order mark that contradicts --encoding is named, and the encoding's own is dropped", async (t) => {
  const table = '\ufeffkey,value\na,ü\n';
  await t.throwsAsync(read(table, { encoding: 'windows-1252' }), {
    message: /byte order mark of UTF-8, but --encoding is windows-1252: omit --encoding/,
  });
  await t.throwsAsync(read(utf16(table), { encoding: 'utf-8' }), { message: /mark of UTF-16LE/ });
  t.deepEqual(await read(utf16(table), { encoding: 'utf-16le' }), [[2, 'a', 'ü']]);
});

const text = fc.oneof(
  fc.string({ unit: anyCharacter }),
  fc.stringMatching(/^['=+@\-"{}[\],;\\\r\n\t a1]*$/, { maxLength: 12 }),
);
const entries = fc.array(
  fc.record(
    {
      key: text.filter((key) => key !== ''),
      value: fc.oneof(
        text,
        fc.uint8Array({ minLength: 1 }).map((bytes) => Buffer.from([0xff, ...bytes])),
      ),
      ttlMs: fc.integer({ min: 1, max: 1e12 }),
    },
    { requiredKeys: ['key', 'value'] },
  ),
  { maxLength: 5 },
);

test('written files can be read again, in chunks of any size', async (t) => {
  const sizes = fc.integer({ min: 1, max: 40 });
  await fc.assert(
    fc.asyncProperty(entries, fc.constantFrom(...FILE_FORMATS), sizes, async (written, format, size) => {
      const file = Buffer.from(
        headOf(format) + written.map((entry) => textOfEntry(format, entry as Entry)).join(''),
      );
      const chunks = Array.from({ length: Math.ceil(file.length / size) }, (_, at) =>
        file.subarray(at * size, (at + 1) * size),
      );
      const found: Entry[] = [];
      for await (const { entry } of readEntries(streamOf(chunks))) found.push(entry);
      t.deepEqual(found, written as Entry[]);
    }),
    { seed: 5, numRuns: bySize({ short: 30, long: 300 }) },
  );
});

test('a cell that a spreadsheet would evaluate stays text, and is restored', async (t) => {
  const row = textOfEntry('csv', { key: '=1+1', value: '@x' });
  t.is(row, `"'=1+1","'@x",,,"key value",,\n`);
  t.is(textOfEntry('csv', { key: 'a', value: '-5.25' }), '"a","-5.25",,,,,\n');
  t.deepEqual(await read(headOf('csv') + row), [[2, '=1+1', '@x']]);
  // Files of earlier releases have no such column.
  t.deepEqual(await read(`"key","value","valueBase64","ttlMs"\n"a","'=1",,\n`), [[2, 'a', "'=1"]]);
});

test('a cell that a spreadsheet would convert stays text, and is restored', async (t) => {
  const converted =
    '007|+49|12.50|1234567890123|1e5|1,5|2024-01-02|3/4|10:30|5 pm|50%|€5|true|FALSE|May 5, 2024|1-Sep|-0| 5';
  for (const value of converted.split('|')) {
    const row = textOfEntry('csv', { key: 'a', value });
    t.is(row, `"a","'${value}",,,"value",,\n`);
    t.deepEqual(await read(headOf('csv') + row), [[2, 'a', value]]);
  }
  for (const value of [
    '0',
    '42',
    '-7',
    '0.5',
    '1234567890',
    'node1',
    'marker 5',
    '1st',
    '',
    'a/b',
    'e',
    'may',
  ])
    t.is(textOfEntry('csv', { key: 'a', value }), `"a",${value && `"${value}"`},,,,,\n`);
  const bytes = Buffer.from('+ABC', 'base64');
  const row = textOfEntry('csv', { key: 'a', value: bytes });
  t.is(row, `"a",,"'+ABC",,"valueBase64",,\n`);
  t.deepEqual(await read(headOf('csv') + row), [[2, 'a', bytes]]);
});

test('decimals with three places, and dates in English and German, are escaped', (t) => {
  const isEscaped = (value: string) => textOfEntry('csv', { key: 'a', value }).startsWith(`"a","'`);
  t.deepEqual(
    CONVERTED_CELLS.filter((value) => !isEscaped(value)),
    [],
  );
  t.deepEqual(PLAIN_CELLS.filter(isEscaped), []);
});

test('an etcd response is named as the cause, even if it is too long for an entry', async (t) => {
  const kvs = Array<object>(100).fill({ key: 'YQ==', mod_revision: 2, value: 'Yg==' });
  const dump = JSON.stringify({ header: { cluster_id: 1, revision: 2 }, kvs, count: kvs.length });
  const chunks = dump.match(/.{1,500}/g)!.map((part) => Buffer.from(part));
  const fitsRecord = (characters: number) => Promise.resolve(characters <= 1000);
  await t.throwsAsync(read(chunks, { fitsRecord }), {
    message: /^this is an etcd response: use --from-etcd/,
  });
});

test('an invalid pauseTtl is shown', async (t) => {
  await t.throwsAsync(read('key;value;ttlMs;pauseTtl\na;1;5000;WAHR\n'), {
    message: '"pauseTtl" must be true, false, 1 or 0, not "WAHR"',
  });
});

test('entries', (t) => {
  t.deepEqual(parseEntry('{"key":"a","value":""}'), { key: 'a', value: '' });
  t.deepEqual(parseEntry(' {"valueBase64":"/wA=","key":"a"} \r'), {
    key: 'a',
    value: Buffer.from([0xff, 0]),
  });
  t.deepEqual(parseEntry('{"key":"a","value":"v","ttlMs":5}'), { key: 'a', value: 'v', ttlMs: 5 });
});

longTest('a binary value of many megabytes is exported and imported again', async (t) => {
  const value = Buffer.alloc(8 << 20, 0xff);
  const [[, , imported] = []] = await read(textOfEntry('jsonl', { key: 'a', value }));
  t.true(value.equals(imported as Buffer));
});

test('a file of settings leads to kv apply, and no message has its values', async (t) => {
  const nested = { password: 'hunter2', ttl: 5, api: { key: 'hunter2' }, hosts: ['a'] };
  const cases: [string, RegExp, ReadOptions?][] = [
    ['PASSWORD=hunter2\nPORT=80\n', /kv apply/],
    ['# was hunter2\r\nexport KEY="hunter2"', /kv apply/],
    ['password: hunter2\napi:\n  key: hunter2\n', /kv apply/],
    ['{"password": "hunter2"}', /kv apply/],
    [JSON.stringify(nested), /kv apply/],
    [JSON.stringify(nested, undefined, 2), /nested object.*kv apply/],
    ['PW=hunter2\nSORT=id,key\n', /a column is missing/],
    ['PW=hunter2\n', /not JSON/, { format: 'jsonl' }],
    ['{"user": "somebody", "password": hunter2, "host": "localhost"}', /not JSON/],
  ];
  for (const [text, message, options] of cases) {
    const onIgnored = (_: number, what: string) => void t.notRegex(what, /hunter/);
    const error = await t.throwsAsync(read(text, { onIgnored, ...options }), { message }, text);
    t.notRegex(error.message, /hunter/);
  }
});

test('invalid entries', (t) => {
  const cases: [string, RegExp][] = [
    ['{"key":"a"', /not JSON/],
    ['[]', /expected an object/],
    ['null', /expected an object/],
    ['{"value":"v"}', /"key" must be a string/],
    ['{"key":"","value":"v"}', /"key" must not be empty/],
    ['{"key":"\\ud800","value":"v"}', /"key" must not contain a lone surrogate/],
    ['{"key":"a"}', /expected one of "value" and "valueBase64"/],
    ['{"key":"a","value":"v","valueBase64":""}', /both "value" and "valueBase64"/],
    ['{"key":"a","value":5}', /"value" must be a string/],
    ['{"key":"a","value":"\\udc00"}', /"value" must not contain a lone surrogate/],
    ['{"key":"a","valueBase64":"a-_"}', /padded base64/],
    ['{"key":"a","value":"v","ttlMs":0}', /"ttlMs" must be a positive integer/],
    ['{"key":"a","value":"v","ttl":5}', /unknown field "ttl"/],
    ['{"key":"a","value":"v","Value":"w"}', /duplicate field "value"/],
  ];
  for (const [line, message] of cases) t.throws(() => parseEntry(line), { message });
});

test('durations need a unit, as in the configuration', (t) => {
  t.is(parseDuration('500ms'), 500);
  t.is(parseDuration('1.5s'), 1_500);
  t.is(parseDuration('2m'), 120_000);
  for (const wrong of ['5', '', 's', '-1s', '0s', '99999h', '30d']) t.throws(() => parseDuration(wrong));
});

test('a ttl may exceed the longest timer, and is in whole milliseconds', (t) => {
  t.is(parseTtl('720h'), 30 * 86_400_000);
  t.is(parseTtl('30d'), 30 * 86_400_000);
  t.is(parseTtl('1d'), 86_400_000);
  t.is(parseTtl('4.35m'), 261_000);
  for (const wrong of ['5', '0.1ms', '9999999h']) t.throws(() => parseTtl(wrong));
});

test('encodings by their names in Windows and on the web', (t) => {
  t.is(parseEncoding('latin1'), 'windows-1252');
  t.throws(() => parseEncoding('klingon'), { message: /windows-1252/ });
});

test('a ttl may have separators of thousands, if they can mean nothing else', (t) => {
  const parse = (ttlMs: string) => parseEntry(JSON.stringify({ key: 'k', value: 'v', ttlMs })).ttlMs;
  for (const text of ['86,400,000', '86.400.000', '86 400 000', '86\u202f400\u202f000', "86'400'000"])
    t.is(parse(text), 86_400_000, text);
  for (const text of ['86,400', '86,400.000', '8,64,000']) t.throws(() => parse(text), { message: /digits/ });
});
