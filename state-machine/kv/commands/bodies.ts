/** Fields that only the bodies of commands have (`state-machine/commands.ts`). */

import { CommandFormatError } from '../codec/cursor.js';
import { INTEGER, KEY, struct, type Field } from '../codec/fields.js';
import type { SessionTag } from '../layout/session-rows.js';
import type { Check } from '../operations/operation.js';
import { STATE_FORMAT, supports } from '../state-format.js';
import type { UpgradeCommand, WallClockCommand } from './command.js';

export const FLAG_SESSION = 4;
export const SESSION: Field<SessionTag> = struct({ clientId: INTEGER, seq: INTEGER, lowestPending: INTEGER });
export const TAGGED = struct<{ readonly session?: SessionTag }>({ session: [FLAG_SESSION, SESSION] });

export const CHECK: Field<Check> = struct({ revision: INTEGER, key: KEY });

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

/**
 * `doubtMs` and `behindMs` were added to this command later, so they are optional trailing fields.
 */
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

/**
 * The offset was added to this command later, so it is an optional trailing field without a flag.
 */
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
