/** Fields that only the bodies of commands have (`commands/table.ts`). */

import type { Check, Command, UpgradeCommand, WallClockCommand } from '../command.js';
import type { SessionTag } from '../sessions/session-rows.js';
import { STATE_FORMAT, supports } from '../state-format.js';
import { CommandFormatError } from './cursor.js';
import { INT64, INTEGER, KEY, struct, type Field } from './fields.js';

/** How a command is encoded. Some have an older layout too (`older-formats/layouts.ts`). */
export interface Layout<C extends Command> {
  /** The state format (`state-format.ts`) that introduced it. */
  readonly format: number;
  /** The state format that its options need, if some were introduced later. */
  formatOfOptions?(command: C): number;
  /** Its body. A `session` in it makes the command apply exactly once. */
  readonly codec: Field<Omit<C, 'op'>>;
}

export const FLAG_SESSION = 4;
export const SESSION: Field<SessionTag> = struct({ clientId: INTEGER, seq: INTEGER, lowestPending: INTEGER });
export const TAGGED = struct<{ readonly session?: SessionTag }>({ session: [FLAG_SESSION, SESSION] });

export const CHECK: Field<Check> = struct({ revision: INTEGER, key: KEY });

export const SAFE_INTEGER: Field<number> = {
  write: (value, out) => INT64.write(value, out),
  read(cursor) {
    const value = cursor.int64();
    if (typeof value === 'bigint') throw new CommandFormatError(`${value} is beyond 2^53`);
    return value;
  },
};

export const CHAIN: Field<string> = {
  write: (chain, out) => out.push(Buffer.from(chain, 'hex')),
  read: (cursor) => cursor.bytes(8).toString('hex'),
};

const FORMAT: Field<number> = {
  ...INTEGER,
  read(cursor) {
    const format = cursor.integer();
    if (supports(format, 'upgrade') && format <= STATE_FORMAT) return format;
    throw new CommandFormatError(`unknown state format ${format}`);
  },
};

/** The doubt has no flag, since the command is older than it. */
export const WALL_CLOCK: Field<Omit<WallClockCommand, 'op'>> = {
  write({ offsetMs, doubtMs, behindMs }, out) {
    INTEGER.write(offsetMs, out);
    if (doubtMs === undefined) return;
    INTEGER.write(doubtMs, out);
    if (behindMs !== undefined) INTEGER.write(behindMs, out);
  },
  read(cursor) {
    const offsetMs = cursor.integer();
    return {
      offsetMs,
      ...(cursor.remaining > 0 && { doubtMs: cursor.integer() }),
      ...(cursor.remaining > 0 && { behindMs: cursor.integer() }),
    };
  },
};

/** The offset has no flag, since the command is older than it. */
export const UPGRADE: Field<Omit<UpgradeCommand, 'op'>> = {
  write({ format, wallClockOffsetMs }, out) {
    FORMAT.write(format, out);
    if (wallClockOffsetMs !== undefined) INTEGER.write(wallClockOffsetMs, out);
  },
  read(cursor) {
    const format = FORMAT.read(cursor);
    return !supports(format, 'wallClock') || cursor.remaining === 0
      ? { format }
      : { format, wallClockOffsetMs: cursor.integer() };
  },
};
