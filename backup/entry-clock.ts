/** Calculates the wall-clock times of log entries, which match the times in a key's history. */

import { STAMP_BYTES, decodeCommand, readStamp } from '../state-machine/codec/commands.js';
import { COMMANDS } from '../state-machine/commands.js';
import type { Entry } from '../raft/entry.js';

/** The clock after an entry. */
export interface EntryClock {
  /** The time of that entry, in milliseconds since 1970. */
  readonly timeMs: number;
  /** Wall-clock time minus log time, as in the state. */
  readonly offsetMs: number;
}

/** An entry without a command has no stamp, and gets the time of its predecessor. */
export function advanceClock(clock: EntryClock, { type, data }: Entry): EntryClock {
  if (type !== 'command') return clock;
  const offsetMs = readOffsetMs(data) ?? clock.offsetMs;
  return { timeMs: Math.floor(readStamp(data) + offsetMs), offsetMs };
}

function readOffsetMs(data: Uint8Array): number | undefined {
  const code = data[STAMP_BYTES + 1];
  if (code !== COMMANDS['wall-clock'].code && code !== COMMANDS.upgrade.code) return undefined;
  const command = decodeCommand(data);
  if (command.op === 'wall-clock') return command.offsetMs;
  return command.op === 'upgrade' ? command.wallClockOffsetMs : undefined;
}
