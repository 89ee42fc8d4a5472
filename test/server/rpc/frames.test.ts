import test from 'ava';
import fc from 'fast-check';
import { createFrameParser, encodeFrame, FrameError } from '../../../server/rpc/connection/frames.js';
import { frameOf } from './fixtures.js';
import { anyCharacter } from '../../support/any-character.js';
import { readCpuMs } from '../../support/cpu-time.js';
import { longTest } from '../../support/size.js';

type Sent = readonly [text: string, attached?: Buffer];

function framed(sent: readonly Sent[]): Buffer {
  return Buffer.concat(
    sent.flatMap(([text, attached]) => {
      // In two parts, as the entries of a message.
      const parts = attached === undefined ? [] : [attached.subarray(0, 1), attached.subarray(1)];
      return [encodeFrame(text, parts), ...parts];
    }),
  );
}

/** What came, as text: the attached bytes in hex. */
function parsing(frameBytesMax = 1024): { push: (chunk: Buffer) => void; frames: string[] } {
  const frames: string[] = [];
  const parser = createFrameParser(frameBytesMax, (text, attached) =>
    frames.push(`${text ?? 'no UTF-8'} ${attached.toString('hex')}`),
  );
  return { push: (chunk) => parser.push(chunk), frames };
}

const shown = (sent: readonly Sent[]): string[] =>
  sent.map(([text, attached]) => `${text} ${attached?.toString('hex') ?? ''}`);

const SENT: readonly Sent[] = [
  ['{"a":1}'],
  [''],
  ['{"b":2}', Buffer.from([0xff, 0, 0x7b])],
  ['é€😀', Buffer.alloc(200, 0xc3)],
  ['x'.repeat(300)],
];

test('a frame has the documented format', (t) => {
  for (const one of SENT) t.deepEqual(framed([one]), frameOf(...one));
  // The checksum of an empty part must not replace that of the parts before it.
  const parts = [Buffer.alloc(200, 1), new Uint8Array(0)];
  t.deepEqual(Buffer.concat([encodeFrame('', parts), ...parts]), frameOf('', Buffer.alloc(200, 1)));
});

test('frames are decoded the same, split at any byte', (t) => {
  const bytes = framed(SENT);
  for (let at = 0; at <= bytes.length; at += 1) {
    const parser = parsing();
    parser.push(bytes.subarray(0, at));
    parser.push(bytes.subarray(at));
    t.is(parser.frames.join('|'), shown(SENT).join('|'), `split at ${at}`);
  }
});

test('frames are decoded the same, byte by byte', (t) => {
  const parser = parsing();
  for (const byte of framed(SENT)) parser.push(Buffer.from([byte]));
  t.deepEqual(parser.frames, shown(SENT));
});

test('frames are decoded the same, in chunks of any size', (t) => {
  const frame = fc.tuple(fc.string({ unit: anyCharacter }), fc.uint8Array({ maxLength: 50 }));
  t.notThrows(() =>
    fc.assert(
      fc.property(fc.array(frame), fc.array(fc.nat({ max: 40 })), (frames, sizes) => {
        const sent = frames.map(([text, bytes]): Sent => [text, Buffer.from(bytes)]);
        const parser = parsing();
        let rest = framed(sent);
        for (const size of sizes) {
          parser.push(rest.subarray(0, size));
          rest = rest.subarray(size);
        }
        parser.push(rest);
        // UTF-8 can't represent a lone surrogate: it is decoded as the replacement character.
        return parser.frames.join('|') === shown(sent).join('|').toWellFormed();
      }),
    ),
  );
});

test('a frame above the limit is refused by its header, one at the limit is not', (t) => {
  const fits = parsing(10);
  fits.push(framed([['0123456789'], ['01234', Buffer.alloc(5)]]));
  t.is(fits.frames.length, 2);
  t.throws(() => parsing(10).push(frameOf('01234567890').subarray(0, 16)), { instanceOf: FrameError });
  t.throws(() => parsing(10).push(frameOf('01234', Buffer.alloc(6)).subarray(0, 16)), {
    instanceOf: FrameError,
  });
  t.throws(() => parsing(10).push(Buffer.from('GET / HTTP/1.1\r\n')), { instanceOf: FrameError });
});

longTest('a frame in many small chunks is joined once', (t) => {
  // Joining them at every chunk would copy 16 MiB 16,384 times, which takes minutes.
  const lengths: number[] = [];
  const parser = createFrameParser(32 * 1024 * 1024, (text) => lengths.push(text?.length ?? 0));
  const bytes = framed([['x'.repeat(16 * 1024 * 1024)]]);
  const began = readCpuMs();
  for (let at = 0; at < bytes.length; at += 1024) parser.push(bytes.subarray(at, at + 1024));
  t.deepEqual(lengths, [16 * 1024 * 1024]);
  t.true(readCpuMs() - began < 5000);
});

test('a flipped bit anywhere in a frame is detected: in its lengths, checksums, text and attached bytes', (t) => {
  const bytes = framed([['{"term":7}', Buffer.from('attached')]]);
  for (let at = 0; at < bytes.length * 8; at += 1) {
    const damaged = Buffer.from(bytes);
    damaged.writeUInt8(damaged.readUInt8(at >> 3) ^ (1 << (at & 7)), at >> 3);
    const parser = parsing();
    // A length that grew is waited for: what comes next shows it.
    t.throws(() => parser.push(Buffer.concat([damaged, Buffer.alloc(1024)])), { instanceOf: FrameError });
    t.deepEqual(parser.frames, []);
  }
});

test('a text that is not UTF-8 is reported, one with a replacement character is accepted', (t) => {
  const parser = parsing();
  parser.push(frameOf(Buffer.from([0x22, 0xff, 0x22])));
  parser.push(frameOf('"\ufffd"'));
  t.deepEqual(parser.frames, ['no UTF-8 ', '"\ufffd" ']);
});
