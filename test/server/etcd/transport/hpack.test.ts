/** The header compression of the fast path, against RFC 7541's examples and against node:http2. */

import { once } from 'node:events';
import { connect } from 'node:http2';
import { createServer, type AddressInfo } from 'node:net';
import test from 'ava';
import fc from 'fast-check';
import { MemoryBudget } from '../../../../server/common/memory-budget.js';
import { serveWithFastPath } from '../../../../server/etcd/protocol/http2/fast/connection.js';
import { Decoder } from '../../../../server/etcd/protocol/http2/fast/hpack/decoder.js';
import { destroySession } from '../../../support/destroy-session.js';
import { longTest } from '../../../support/size.js';

/** The fields of each block as `name: value`, all on one connection. */
function decodeAll(...blocks: readonly string[]): string[][] {
  const decoder = new Decoder();
  return blocks.map((hex) => {
    const lines: string[] = [];
    decoder.decode(Buffer.from(hex, 'hex'), ([name, value]) => lines.push(`${name}: ${value}`));
    return lines;
  });
}

const hex = (text: string): string => Buffer.from(text).toString('hex');
/** The examples of responses have a table of 256 bytes. */
const TABLE_OF_256 = '3fe101';

test('HPACK: the four forms of a field (RFC 7541 C.2)', (t) => {
  const added = `400a${hex('custom-key')}0d${hex('custom-header')}`;
  const others = [`040c${hex('/sample/path')}`, `1008${hex('password')}06${hex('secret')}`, '82'];
  t.deepEqual(decodeAll(added, ...others, 'be').flat(), [
    'custom-key: custom-header',
    ':path: /sample/path',
    'password: secret',
    ':method: GET',
    'custom-key: custom-header',
  ]);
});

test('HPACK: three requests, plain and with Huffman (RFC 7541 C.3, C.4)', (t) => {
  const first = [':method: GET', ':scheme: http', ':path: /', ':authority: www.example.com'];
  const third = [':method: GET', ':scheme: https', ':path: /index.html', ':authority: www.example.com'];
  const expected = [first, [...first, 'cache-control: no-cache'], [...third, 'custom-key: custom-value']];
  const plain = [
    `828684410f${hex('www.example.com')}`,
    `828684be5808${hex('no-cache')}`,
    `828785bf400a${hex('custom-key')}0c${hex('custom-value')}`,
  ];
  const coded = [
    '828684418cf1e3c2e5f23a6ba0ab90f4ff',
    '828684be5886a8eb10649cbf',
    '828785bf408825a849e95ba97d7f8925a849e95bb8e8b4bf',
  ];
  t.deepEqual(decodeAll(...plain), expected);
  t.deepEqual(decodeAll(...coded), expected);
});

test('HPACK: three responses that evict entries (RFC 7541 C.5, C.6)', (t) => {
  const [date, later] = ['Mon, 21 Oct 2013 20:13:21 GMT', 'Mon, 21 Oct 2013 20:13:22 GMT'];
  const [url, cookie] = [
    'https://www.example.com',
    'foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1',
  ];
  const common = (time: string) => ['cache-control: private', `date: ${time}`, `location: ${url}`];
  const last = [`set-cookie: ${cookie}`, 'content-encoding: gzip', `date: ${later}`];
  const expected = [
    [':status: 302', ...common(date)],
    [':status: 307', ...common(date)],
    [':status: 200', ...common(later), 'content-encoding: gzip', `set-cookie: ${cookie}`],
  ];
  const plain = [
    `${TABLE_OF_256}4803${hex('302')}5807${hex('private')}611d${hex(date)}6e17${hex(url)}`,
    `4803${hex('307')}c1c0bf`,
    `88c1611d${hex(later)}c05a04${hex('gzip')}7738${hex(cookie)}`,
  ];
  const coded = [
    `${TABLE_OF_256}488264025885aec3771a4b6196d07abe941054d444a8200595040b8166e082a62d1bff6e919d29ad171863c78f0b97c8e9ae82ae43d3`,
    '4883640effc1c0bf',
    '88c16196d07abe941054d444a8200595040b8166e084a62d1bffc05a839bd9ab77ad94e7821dd7f2e6c7b335dfdfcd5b3960d5af27087f3672c1ab270fb5291f9587316065c003ed4ee5b1063d5007',
  ];
  for (const blocks of [plain, coded]) {
    t.deepEqual(decodeAll(...blocks, 'bebfc0'), [...expected, last]);
    t.throws(() => decodeAll(...blocks, 'c1'), { message: 'the table has no index 65' });
  }
});

test('HPACK: malformed blocks are refused', (t) => {
  const malformed = {
    '80': /no index 0/,
    ff8080808000: /integer is too long/,
    '04': /ends in the middle of a field/,
    '04ffffffff7f': /ends in the middle of a string/,
    '8220': /size update follows a field/,
    '3fe21f': /not exceed 4096 bytes/,
    // The letter "a" with padding of zeros, and with a whole byte of it; the end of string.
    '048118': /padding/,
    '04821fff': /padding/,
    '0484ffffffff': /EOS symbol/,
    // A field that is larger than the table is not added.
    '3f02410161be': /no index 62/,
  };
  for (const [block, message] of Object.entries(malformed))
    t.throws(() => decodeAll(block), { code: 'COMPRESSION_ERROR', message }, block);
});

longTest('HPACK: node:http2 gets back the fields that it has sent', async (t) => {
  const memory = new MemoryBudget();
  const ignore = (): void => undefined;
  const server = createServer((socket) =>
    serveWithFastPath(socket, memory.open(socket), (stream, headers) => {
      const own = Object.entries(headers).filter(([name]) => !name.startsWith(':'));
      const echo = own.map(
        ([name, value]) => [name, Buffer.from(String(value), 'latin1').toString('hex')] as const,
      );
      stream.end({ ':status': '200', ...Object.fromEntries(echo) });
      return { onData: ignore, onEnd: ignore, onDrain: ignore, onClose: ignore };
    }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const session = connect(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  t.teardown(async () => {
    await destroySession(session);
    server.close();
  });
  const check = async (fields: Readonly<Record<string, string>>): Promise<void> => {
    const [echo] = (await once(session.request(fields), 'response')) as [Record<string, string>];
    for (const [name, value] of Object.entries(fields))
      t.is(Buffer.from(echo[name] ?? '', 'hex').toString('latin1'), value);
  };
  // nghttp2 uses Huffman's code only where that is shorter. Node.js can't send a zero byte.
  for (let byte = 1; byte < 256; byte += 1)
    await check({ x: `e${String.fromCharCode(byte)}${'e'.repeat(20)}` });
  const name = fc.constantFrom('token', 'authorization', 'user-agent', 'via', 'accept', 'x-a', 'x-b');
  const unit = fc.constantFrom('a', 'e', '0', 'Z', '~', '\xe4');
  const value = fc.oneof(fc.constantFrom('one', 'two'), fc.string({ unit, maxLength: 700, size: 'max' }));
  await fc.assert(fc.asyncProperty(fc.dictionary(name, value), check), { seed: 7541, numRuns: 200 });
});
