/**
 * Finds out from a decoder what it can read, so that no list of commands or options has to be kept
 * by hand. The decoder gets a cursor that makes up each byte when it is asked for. Wherever it asks
 * for a tag, a flag or a length, each possible answer is tried.
 */

import { CommandFormatError, Cursor } from '../../../state-machine/kv/codec/cursor.js';
import {
  INTEGER,
  UINT8,
  UINT16,
  UINT32,
  encode,
  type Field,
} from '../../../state-machine/kv/codec/fields.js';
import type { LoggedCommand } from '../../../state-machine/command.js';

/** The state machine of this build, or of a release. */
export interface Decoder {
  readonly STATE_FORMAT: number;
  readonly COMMANDS: Readonly<Record<string, { readonly code: number }>>;
  readCommand(cursor: Cursor): LoggedCommand;
}

export interface Sample {
  /** Without the stamp. */
  readonly bytes: Buffer;
  readonly command: LoggedCommand;
  /** Its operations, fields and values of enums, such as `txn (layout 7): set.ttlMs`. */
  readonly parts: readonly string[];
}

const BYTES = Array.from({ length: 256 }, (_, byte) => byte);
const BITS = Array.from({ length: 16 }, (_, at) => 1 << at);
/** Ends the lists whose length was taken from `BITS`. */
const CHOICES_MAX = 24;
/** All texts and bytes consist of it. In hex, as the hash chain is decoded, it is `77`. */
const FILLER = 'w';
const isFiller = (text: string): boolean => /^[w7]*$/.test(text);

/** Gives the answers that it was created with, and then always the first possible one. */
class InventingCursor extends Cursor {
  readonly choices: { readonly answer: number; readonly possible: readonly number[] }[] = [];
  readonly #given: readonly number[];
  readonly #chunks: Buffer[] = [];

  constructor(given: readonly number[]) {
    super(Buffer.alloc(0), 0);
    this.#given = given;
  }

  get invented(): Buffer {
    return Buffer.concat(this.#chunks);
  }

  override get remaining(): number {
    return this.#choose([0, 1]);
  }

  override uint8 = () => this.#add(UINT8, this.#choose(BYTES));
  override flags = (known: number) =>
    this.#add(UINT8, this.#choose([0, ...BITS.filter((bit) => bit & known)]));
  override uint16 = () => this.#add(UINT16, this.#choose([0, ...BITS]));
  override uint32 = () => this.#add(UINT32, 1);
  /** Also valid as a duration, as a lease and as the format of an upgrade. */
  override integer = () => this.#add(INTEGER, 5);
  override int64 = () => this.integer();
  override key = () => this.text(this.#add(UINT16, 1));
  override text = (length: number) => this.bytes(length).toString();
  override end = () => undefined;

  override bytes(length: number): Buffer {
    const bytes = Buffer.alloc(length, FILLER);
    this.#chunks.push(bytes);
    return bytes;
  }

  #choose(possible: readonly number[]): number {
    if (this.choices.length === CHOICES_MAX) throw new CommandFormatError('the sample is too long');
    const answer = this.#given[this.choices.length] ?? possible[0]!;
    this.choices.push({ answer, possible });
    return answer;
  }

  #add(field: Field<number>, value: number): number {
    this.#chunks.push(encode(field, value));
    return value;
  }
}

/** A path starts at the nearest operation or action, however deeply that is nested. */
function listPaths(value: unknown, path: string): string[] {
  if (typeof value === 'string' && !isFiller(value)) return [`${path}=${value}`];
  if (typeof value !== 'object' || value === null || value instanceof Uint8Array) return [path];
  if (Array.isArray(value)) return [path, ...value.flatMap((one) => listPaths(one, path))];
  const { op, action, ...fields } = value as { op?: string; action?: string };
  const own = op ?? action ?? path;
  return [own, ...Object.entries(fields).flatMap(([name, field]) => listPaths(field, `${own}.${name}`))];
}

export function decodeSample(decoder: Decoder, bytes: Buffer): Sample {
  const command = decoder.readCommand(new Cursor(bytes, 0));
  const parts = listPaths(command, '').map((path) => `${command.op} (layout ${bytes[0]}): ${path}`);
  return { bytes, command, parts };
}

function inventSample(decoder: Decoder, cursor: InventingCursor): Sample | undefined {
  // Most answers are refused, and their stacks would take most of the time.
  const { stackTraceLimit } = Error;
  Error.stackTraceLimit = 0;
  try {
    decoder.readCommand(cursor);
    return decodeSample(decoder, cursor.invented);
  } catch (error) {
    // A release has a class of its own.
    if ((error as Error).name === CommandFormatError.name) return undefined;
    throw error;
  } finally {
    Error.stackTraceLimit = stackTraceLimit;
  }
}

/** Short commands that together have every part. Each adds one choice to an earlier sample. */
export function listSamples(decoder: Decoder): Sample[] {
  const formats = BYTES.slice(1, 1 + decoder.STATE_FORMAT);
  const queue = Object.values(decoder.COMMANDS).flatMap(({ code }) =>
    formats.map((format) => [format, code]),
  );
  const samples: Sample[] = [];
  const seen = new Set<string>();
  for (const given of queue) {
    const cursor = new InventingCursor(given);
    const sample = inventSample(decoder, cursor);
    if (cursor.choices.length === CHOICES_MAX) continue;
    if (sample !== undefined) {
      // Two variants may differ only in their options, so a new last answer counts as well.
      const traits = [...sample.parts, [...given.slice(0, 2), given.at(-1)].join()];
      if (traits.every((trait) => seen.has(trait))) continue;
      for (const trait of traits) seen.add(trait);
      samples.push(sample);
    }
    // After a refusal, only the last answer can have been wrong.
    const from = sample === undefined ? Math.max(given.length, cursor.choices.length - 1) : given.length;
    const answers = cursor.choices.map(({ answer }) => answer);
    for (const [at, { possible }] of cursor.choices.entries())
      if (at >= from) for (const other of possible.slice(1)) queue.push([...answers.slice(0, at), other]);
  }
  return samples;
}
