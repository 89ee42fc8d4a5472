/** Reads text files in the encodings that editors use. */

import { readFileSync, statSync } from 'node:fs';
import { bad, ConfigError, good, messageOf, type ParseResult } from '../problem.js';

/**
 * Byte order marks (Unicode 15.0, §23.8). UTF-32 first, since its BOM starts like that of UTF-16.
 */
const BOMS: readonly (readonly [bom: readonly number[], encoding: string])[] = [
  [[0xff, 0xfe, 0x00, 0x00], 'UTF-32'],
  [[0x00, 0x00, 0xfe, 0xff], 'UTF-32'],
  [[0xef, 0xbb, 0xbf], 'utf-8'],
  [[0xff, 0xfe], 'utf-16le'],
  [[0xfe, 0xff], 'utf-16be'],
];

/** Without a BOM, UTF-16 is detected by the zero bytes of ASCII characters, absent in UTF-8. */
function encodingOf(bytes: Uint8Array): string {
  const match = BOMS.find(([bom]) => bom.every((byte, index) => bytes[index] === byte));
  if (match !== undefined) return match[1];
  if (bytes.length < 2 || bytes.length % 2 !== 0) return 'utf-8';
  if (bytes[0] !== 0 && bytes[1] === 0) return 'utf-16le';
  return bytes[0] === 0 && bytes[1] !== 0 ? 'utf-16be' : 'utf-8';
}

const SAVE_AS_UTF8 = 'save it as UTF-8';

/** The first line with bytes that are not UTF-8, which the decoder replaces. */
function firstBadLine(bytes: Uint8Array): number {
  const lines = new TextDecoder().decode(bytes).split('\n');
  return lines.findIndex((line) => line.includes('\ufffd')) + 1;
}

/**
 * Decodes UTF-8 and UTF-16, with or without a byte order mark. Other encodings can't be
 * distinguished, and are refused.
 */
export function decodeText(bytes: Uint8Array): ParseResult<string> {
  const encoding = encodingOf(bytes);
  if (encoding === 'UTF-32') return bad(`it is UTF-32 text; ${SAVE_AS_UTF8}`);
  try {
    const text = new TextDecoder(encoding, { fatal: true }).decode(bytes);
    return text.includes('\0')
      ? bad('it contains NUL bytes, so it is not text; use a text file')
      : good(text);
  } catch {
    if (encoding !== 'utf-8') return bad(`it is invalid ${encoding.toUpperCase()} text; ${SAVE_AS_UTF8}`);
    return bad(`it is not UTF-8 text (line ${firstBadLine(bytes)}); ${SAVE_AS_UTF8}`);
  }
}

function reasonOf(error: unknown): string {
  const code = error instanceof Error && 'code' in error ? error.code : undefined;
  if (code === 'ENOENT') return 'there is no such file';
  if (code === 'EISDIR') return 'it is a directory';
  if (code === 'EACCES') return 'permission denied';
  return messageOf(error);
}

/** Fits 10,000 `auth.clients` several times. */
const FILE_BYTES_MAX = 4 << 20;

/**
 * Reads a whole file.
 *
 * @param remedy - what to do if the file does not exist
 * @throws ConfigError with the cause
 */
export function readTextFile(path: string, remedy: string): string {
  let bytes: Uint8Array;
  try {
    if (statSync(path).size > FILE_BYTES_MAX)
      throw new Error(
        `it is larger than ${FILE_BYTES_MAX >> 20} MiB, which is too large for a configuration file`,
      );
    bytes = readFileSync(path);
  } catch (error) {
    throw new ConfigError([`${path}: can't be read: ${reasonOf(error)}; ${remedy}`]);
  }
  const text = decodeText(bytes);
  if (!text.ok) throw new ConfigError([`${path}: can't be read: ${text.problem}`]);
  return text.value;
}
