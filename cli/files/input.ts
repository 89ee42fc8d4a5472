/** Decodes the files that an import reads: encoding, byte order mark, gzip. */

import { pipeline } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { LineError } from './entry.js';

/** The first bytes of files that are not text, and what to do about them. */
const BINARY_FORMATS: readonly (readonly [magic: Buffer, remedy: string])[] = [
  [Buffer.from('qkvsnap\n'), 'this is a backup: use `kv restore` to start a new cluster from it'],
  [Buffer.from('PK\u0003\u0004'), 'this is a workbook or a zip archive: save the sheet as "CSV UTF-8"'],
  [
    Buffer.from('d0cf11e0', 'hex'),
    'this is a workbook of an old Excel version: save the sheet as "CSV UTF-8"',
  ],
  [Buffer.from('28b52ffd', 'hex'), 'this is compressed by zstd: unpack it first'],
];

const GZIP = Buffer.from([0x1f, 0x8b]);
const HEAD_BYTES = 8;

/**
 * Yields the text in chunks, without a byte order mark. `encoding` is a label of the WHATWG
 * Encoding Standard; by default UTF-16 if the first bytes look like it, else UTF-8. Throws a
 * `LineError` for invalid bytes.
 */
export async function* readText(
  chunks: AsyncIterable<Uint8Array>,
  encoding?: string,
): AsyncGenerator<string, void> {
  const [head, bytes] = await peek(chunks);
  if (head.subarray(0, GZIP.length).equals(GZIP)) {
    const unpacked = createGunzip();
    // Errors surface when the unpacked data is read.
    pipeline(bytes, unpacked, () => undefined);
    yield* readText(unpacked as AsyncIterable<Uint8Array>, encoding);
    return;
  }
  const binary = BINARY_FORMATS.find(([magic]) => head.subarray(0, magic.length).equals(magic));
  if (binary !== undefined) throw new Error(binary[1]);
  yield* decode(bytes, encoding ?? encodingOf(head));
}

/** The first bytes, and all bytes including them. */
async function peek(chunks: AsyncIterable<Uint8Array>): Promise<[Buffer, AsyncGenerator<Uint8Array>]> {
  const iterator = chunks[Symbol.asyncIterator]();
  let head = Buffer.alloc(0);
  while (head.length < HEAD_BYTES) {
    const next = await iterator.next();
    if (next.done === true) break;
    head = Buffer.concat([head, next.value]);
  }
  return [head.subarray(0, HEAD_BYTES), prepend<Uint8Array>(head, iterator)];
}

/** Puts an item that was already read back in front of the remaining ones. */
export async function* prepend<T>(head: T, rest: AsyncIterator<T>): AsyncGenerator<T, void> {
  yield head;
  yield* { [Symbol.asyncIterator]: () => rest };
}

/** Only UTF-16 has a NUL among the first two bytes. */
function encodingOf([first, second]: Uint8Array): string {
  if ((first === 0xff && second === 0xfe) || (first !== 0 && second === 0)) return 'utf-16le';
  if ((first === 0xfe && second === 0xff) || (first === 0 && second !== 0)) return 'utf-16be';
  return 'utf-8';
}

/** Decodes each line on its own, so that the error names the first invalid one. */
async function* decode(chunks: AsyncIterable<Uint8Array>, encoding: string): AsyncGenerator<string> {
  const decoder = new TextDecoder(encoding, { fatal: true });
  let line = 1;
  const textOf = (bytes?: Uint8Array): string => {
    try {
      return decoder.decode(bytes, { stream: bytes !== undefined });
    } catch (error) {
      const remedy =
        ': save the file as UTF-8, or name its encoding, such as --encoding windows-1252 for older Windows programs';
      const reason = `this is not ${encoding.toUpperCase()}${encoding === 'utf-8' ? remedy : ''}`;
      throw new LineError(line, reason, error);
    }
  };
  for await (const chunk of chunks) {
    let text = '';
    for (let at = 0; at < chunk.length;) {
      const feed = chunk.indexOf(0x0a, at);
      const end = feed === -1 ? chunk.length : feed + 1;
      text += textOf(chunk.subarray(at, end));
      if (feed !== -1) line += 1;
      at = end;
    }
    if (text !== '') yield text;
  }
  const rest = textOf();
  if (rest !== '') yield rest;
}
