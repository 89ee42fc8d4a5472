/**
 * Chooses the expired keys that the sweeper deletes next, oldest first.
 *
 * Say that a million `cache:` keys expire at once, and one `sessions/` key just after. So that the
 * backlog doesn't delay that key, each round also reads ahead in the deadline index, which is far
 * quicker than deleting, and takes the keys of every group that has only a few. Within a group,
 * keys stay in deadline order, which delayed jobs rely on.
 */

import { KEY_BYTES_MAX } from '../../api/limits.js';
import { EXPIRE_KEYS_MAX } from '../../state-machine/kv/commands/command.js';
import type { Check } from '../../state-machine/kv/operations/operation.js';
import type { Command } from '../../state-machine/command.js';
import { BYTE_ORDER } from '../../state-machine/kv/key-order.js';
import { keyOfExpiryRow } from '../../state-machine/kv/layout/deadlines.js';
import { splitKey } from '../../state-machine/queues/layout.js';
import { decodeCount, type Row, type RowBounds } from '../../state-machine/kv/rows.js';
import type { Range, Scan, StateRow } from '../../persistence/state-store.js';

/** Each round takes this many of the oldest keys, and up to as many again from reading ahead. */
const ROUND_KEYS = 256;
/** A group with more keys in one round has a backlog. */
const GROUP_KEYS_MAX = 64;
const ENTRY_BYTES_MAX = 256 * 1024;
const PAGES_AHEAD = 16;
const PAGE = { limit: 1024, bytesMax: 256 * 1024 };

type ScanRows = (range: Range) => Promise<Pick<Scan, 'entries' | 'more'>>;

/** One instance handles one backlog. Each round's keys must be deleted before the next round. */
export class DueKeys {
  readonly #scan: ScanRows;
  /**
   * How far the index has been read. Only keys of the groups in `#backlogs` remain before this row.
   */
  #readTo: Row = '';
  readonly #backlogs = new Set<string>();

  constructor(scan: ScanRows) {
    this.#scan = scan;
  }

  async nextRound(due: RowBounds): Promise<{ readonly keys: readonly Check[]; readonly more: boolean }> {
    const { entries, more } = await this.#scan({ ...due, ...PAGE, limit: ROUND_KEYS, isHead: true });
    const oldest = entries.map((row) => this.#decode(row));
    const last = entries.at(-1)?.[0] ?? '';
    if (last > this.#readTo) this.#readTo = last;
    return { keys: more ? [...oldest, ...(await this.#readAhead(due.lt))] : oldest, more };
  }

  async #readAhead(lt: Row): Promise<readonly Check[]> {
    const keys: Check[] = [];
    const counts = new Map<string, number>();
    for (let page = 0; page < PAGES_AHEAD && this.#readTo < lt; page += 1) {
      const { entries, more } = await this.#scan({ gt: this.#readTo, lt, ...PAGE });
      for (const row of entries) {
        [this.#readTo] = row;
        const found = this.#decode(row);
        const group = findGroup(found.key);
        const count = (counts.get(group) ?? 0) + 1;
        counts.set(group, count);
        if (count > GROUP_KEYS_MAX) this.#backlogs.add(group);
        if (!this.#backlogs.has(group) && keys.push(found) === ROUND_KEYS) return keys;
      }
      if (!more) break;
    }
    return keys;
  }

  #decode([row, revision]: StateRow): Check {
    return { key: keyOfExpiryRow(row, BYTE_ORDER), revision: decodeCount(revision) };
  }
}

/**
 * The group of a key: its queue's folder, or else its first part, such as `sessions/` or `cache:`.
 */
function findGroup(key: string): string {
  const parts = splitKey(key);
  return parts === undefined ? (/^.[^/:]*[/:]/.exec(key)?.[0] ?? '') : parts.queue + parts.folder;
}

/**
 * Splits the keys into commands that stay far below the message size limit, even with long keys.
 */
export function planExpiry(expired: readonly Check[], keysMax = EXPIRE_KEYS_MAX): Command[] {
  const keys = expired.map(({ key, revision }) => ({ key, revision }));
  const commands: Command[] = [];
  const perEntry = Math.min(keysMax, Math.floor(ENTRY_BYTES_MAX / KEY_BYTES_MAX));
  for (let from = 0; from < keys.length; from += perEntry)
    commands.push({ op: 'expire-keys', keys: keys.slice(from, from + perEntry) });
  return commands;
}
