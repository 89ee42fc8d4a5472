/**
 * Feeds damaged input to the parsers that read the network. Each throws only its own error, and
 * agrees with a second opinion: that of nghttp2, of llhttp, or its own on other chunks.
 */

import { deepEqual, equal, ok } from 'node:assert/strict';
import { createServer as createHttp2Server } from 'node:http2';
import { Duplex } from 'node:stream';
import { setImmediate as nextTurn } from 'node:timers/promises';
import fc from 'fast-check';
import { FieldBlockReader } from '../../../server/etcd/protocol/http2/fast/field-blocks.js';
import {
  ConnectionError,
  ERROR,
  FLAG,
  FrameReader,
  PREFACE,
  TYPE,
  extractContent,
} from '../../../server/etcd/protocol/http2/fast/frames.js';
import { Decoder } from '../../../server/etcd/protocol/http2/fast/hpack/decoder.js';
import { decodeSettings } from '../../../server/etcd/protocol/http2/fast/settings.js';
import {
  BLOCK,
  cancel,
  frameOf,
  headers,
  settings,
  windowUpdate,
} from '../../server/etcd/transport/frame-client.js';

/** Replaces a few bytes at random places, often by those that mean something to the parser. */
function damaged(valid: fc.Arbitrary<Buffer>, special: string): fc.Arbitrary<Buffer> {
  const byte = fc.oneof(fc.nat(255), fc.constantFrom(...Buffer.from(special, 'latin1')));
  const edit = fc.tuple(fc.noBias(fc.nat()), fc.nat(2), fc.array(byte, { maxLength: 2 }));
  return fc.tuple(valid, fc.array(edit, { maxLength: 3 })).map(([start, edits]) =>
    edits.reduce((bytes, [place, removed, added]) => {
      const at = place % (bytes.length + 1);
      return Buffer.concat([bytes.subarray(0, at), Buffer.from(added), bytes.subarray(at + removed)]);
    }, start),
  );
}

function joined(...parts: readonly Buffer[]): fc.Arbitrary<Buffer> {
  return fc.array(fc.constantFrom(...parts), { minLength: 1 }).map((some) => Buffer.concat(some));
}

/** Returns the `ConnectionError` of the work, if any; other errors are faults. */
function catchRefusal(work: () => void): ConnectionError | undefined {
  try {
    work();
    return undefined;
  } catch (error) {
    if (error instanceof ConnectionError) return error;
    throw error;
  }
}

/** Hands the bytes to a server of Node.js as a connection, and resolves with what it writes. */
async function converse(server: NodeJS.EventEmitter, bytes: Buffer): Promise<Buffer> {
  const written: Buffer[] = [];
  const socket = new Duplex({
    read: () => undefined,
    write(chunk: Buffer, _encoding, done) {
      written.push(Buffer.from(chunk));
      done();
    },
  });
  server.emit(
    'connection',
    socket.on('error', () => undefined),
  );
  socket.push(bytes);
  for (let quietTurns = 0; quietTurns < 3;) {
    const { length } = written;
    await nextTurn();
    quietTurns = written.length === length ? quietTurns + 1 : 0;
  }
  socket.destroy();
  return Buffer.concat(written);
}

const FRAMES = joined(
  settings([4, 65_535], [1, 0]),
  headers(1, FLAG.END_STREAM),
  headers(
    3,
    FLAG.PADDED | FLAG.PRIORITY,
    Buffer.concat([Buffer.of(2, 0, 0, 0, 0, 9), BLOCK, Buffer.of(0, 0)]),
  ),
  Buffer.concat([
    frameOf(TYPE.HEADERS, 0, 5, BLOCK.subarray(0, 4)),
    frameOf(TYPE.CONTINUATION, FLAG.END_HEADERS, 5, BLOCK.subarray(4)),
  ]),
  frameOf(TYPE.DATA, FLAG.PADDED, 3, Buffer.of(1, 7, 7, 0)),
  frameOf(TYPE.PING, 0, 0, Buffer.alloc(8)),
  frameOf(TYPE.GOAWAY, 0, 0, Buffer.alloc(9)),
  windowUpdate(0, 1000),
  cancel(3),
);

/** What a connection would get from these chunks, up to the first error. */
function readFrames(chunks: readonly Buffer[], framesMax: number): unknown[] {
  const seen: unknown[] = [];
  const blocks = new FieldBlockReader();
  const reader = new FrameReader((frame) => {
    const { type, payload } = frame;
    if (type === TYPE.HEADERS || type === TYPE.CONTINUATION || blocks.isIncomplete)
      seen.push(blocks.read(frame));
    else if (type === TYPE.SETTINGS) seen.push(decodeSettings(payload));
    else seen.push(type === TYPE.DATA ? extractContent(frame) : frame);
  });
  const refusal = catchRefusal(() => {
    for (const chunk of chunks)
      for (let isDone = reader.read(chunk, framesMax); !isDone;) isDone = reader.read(undefined, framesMax);
  });
  return [...seen, refusal?.message];
}

const framesProperty = fc.asyncProperty(
  damaged(FRAMES, '\x00\x01\x04\x08\x09\x40\xff'),
  fc.integer({ min: 1, max: 40 }),
  fc.integer({ min: 1, max: 4 }),
  (frames, chunkBytes, framesMax) => {
    const bytes = Buffer.concat([PREFACE, frames]);
    const chunks = [];
    for (let at = 0; at < bytes.length; at += chunkBytes) chunks.push(bytes.subarray(at, at + chunkBytes));
    deepEqual(readFrames(chunks, framesMax), readFrames([bytes], Infinity));
    return Promise.resolve();
  },
);

/** Sizes of the table, a request, and every form of a field, most of them from RFC 7541 C.4. */
const FIELDS = fc
  .tuple(
    fc.constantFrom('', '20', '3f21', '3fe11f'),
    joined(
      ...[
        '5886a8eb10649cbf',
        '408825a849e95ba97d7f8925a849e95bb8e8b4bf',
        '0001610162',
        '1f1103616263',
        'be',
        'bf',
      ].map((hex) => Buffer.from(hex, 'hex')),
    ),
  )
  .map(([size, rest]) =>
    Buffer.concat([Buffer.from(`${size}828684418cf1e3c2e5f23a6ba0ab90f4ff`, 'hex'), rest]),
  );

const headersProperty = fc.asyncProperty(
  damaged(FIELDS, '\x00\x0f\x20\x3f\x40\x7f\x80\xbe\xff'),
  async (block) => {
    const fields: string[] = [];
    const refusal = catchRefusal(() => new Decoder().decode(block, (field) => fields.push(...field)));
    let expected: readonly string[] | undefined;
    const server = createHttp2Server().on('stream', (stream, ...rest: unknown[]) => {
      stream.on('error', () => undefined);
      expected = rest[2] as string[];
    });
    const written = await converse(
      server,
      Buffer.concat([PREFACE, settings(), headers(1, FLAG.END_STREAM, block)]),
    );
    let code: number | undefined;
    new FrameReader(({ type, payload }) => {
      if (type === TYPE.GOAWAY) code ??= payload.readUInt32BE(4);
    }).read(Buffer.concat([PREFACE, written]));
    if (code === ERROR.COMPRESSION_ERROR) ok(refusal !== undefined, 'only nghttp2 refuses the block');
    if (expected === undefined) return;
    // nghttp2 reads an integer with one more byte of leading zeros.
    if (refusal?.message === 'an integer is too long') return;
    equal(refusal?.message, undefined);
    // It leaves out fields that HTTP does not allow.
    const pairs = (flat: readonly string[]): string[] =>
      flat.flatMap((name, at) => (at % 2 === 0 ? `${name}: ${flat[at + 1]}` : []));
    const ours = pairs(fields);
    let at = 0;
    for (const pair of pairs(expected)) ok((at = ours.indexOf(pair, at) + 1) > 0, `${pair} is missing`);
  },
);

export const PARSERS = {
  'the frame reader of HTTP/2': framesProperty,
  'the header decoder of HTTP/2': headersProperty,
};

/** Rejects with the seed and the smallest input that it has found. */
export function fuzzParser(name: keyof typeof PARSERS, cases: number, seed: number): Promise<void> {
  const property: fc.IAsyncProperty<unknown> = PARSERS[name];
  return fc.assert(property, { numRuns: cases, seed, includeErrorInReport: true });
}

export const PARSER_NAMES = Object.keys(PARSERS) as (keyof typeof PARSERS)[];
