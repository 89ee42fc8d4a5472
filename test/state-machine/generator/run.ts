/**
 * One seed of the generator. A first replica applies each entry alone, with nothing cached, while
 * the log is drawn. Others then apply that log in other ways, and must get the same.
 */

import type { JobAction } from '../../../state-machine/queues/command.js';
import assert from 'node:assert/strict';
import { JOB_DEFAULTS } from '../../../api/queues.js';
import type { CommandEntry, Command, CommandResult } from '../../../state-machine/command.js';
import { commandsOf, encodeBatch } from '../../../state-machine/codec/batch.js';
import { BatchKeys, findFootprint } from '../../../state-machine/codec/batch-keys.js';
import { encodeCommand } from '../../../state-machine/codec/commands.js';
import { decodeResult, encodeResult } from '../../../state-machine/codec/results.js';
import { definitionOf, formatOf } from '../../../state-machine/commands.js';
import { needsAuthor } from '../../../state-machine/kept-keys.js';
import { EXTENT_ROWS } from '../../../state-machine/kv/layout/floor.js';
import { isHistoryRow } from '../../../state-machine/kv/history.js';
import { FIRST_BATCH_KEYS_MAX } from '../../../state-machine/kv/large-entries/deferred-deletes.js';
import { isBlobRow, type Row } from '../../../state-machine/kv/rows.js';
import { FIRST_FORMAT, STATE_FORMAT, supports } from '../../../state-machine/kv/state-format.js';
import { LINK_TASK_ROWS } from '../../../state-machine/queues/indexes/indexes.js';
import { checkQuotas, checkValues, checkWork, observe } from './bounds.js';
import { drawCommand, drawEdit } from './commands.js';
import { checkDerivedRows } from './derived-rows.js';
import { Draw, QUEUES } from './draw.js';
import { drawLongJournal } from './long-journals.js';
import { drawAction, drawJob } from './operations.js';
import { FILLER, Replica } from './replica.js';
import { KeptModel, userOf } from './kept-model.js';

const ROUNDS = 150;

export interface LogEntry extends CommandEntry {
  readonly bytes: Buffer;
}

/** The commands that a node builds for requests, whose session is in the header. */
const REQUESTED: ReadonlySet<Command['op']> = new Set([
  ...(['txn', 'grant-lease', 'end-lease', 'auth', 'quota', 'compact'] as const),
  ...(['set-keep-rule', 'remove-keep-rule', 'erase-kept'] as const),
]);

export class Run {
  readonly log: LogEntry[] = [];
  readonly results: (readonly CommandResult[])[] = [];
  readonly state = new Replica();
  readonly kept = new KeptModel();
  readonly #draw: Draw;
  readonly #formatMax: number;
  readonly #tagged: Command[] = [];
  #clientId = 0;
  #upgradedAt = Infinity;
  #stampMs = 1000;

  constructor(seed: number, formatMax = STATE_FORMAT) {
    this.#draw = new Draw(seed, this.state);
    this.#formatMax = formatMax;
  }

  /** Throws at the first fault. */
  check(): void {
    this.generate((state) => {
      checkDerivedRows(state, this.#upgradedAt);
      this.kept.check(state);
    });
    this.compareReplicas();
    this.#deleteAll();
    this.kept.check(this.state);
  }

  generate(inspect?: (state: Replica) => void): void {
    const [draw, newest] = [this.#draw, this.#formatMax];
    const format = draw.of(newest, draw.integer(FIRST_FORMAT.queues, newest));
    this.#append([{ op: 'upgrade', format, wallClockOffsetMs: 1.7e12 }]);
    this.#append([{ op: 'register', ttlMs: 1e6, sessionsMax: 5 }]);
    this.#append([{ op: 'grant-lease', id: 1, ttlMs: 1e6 }]);
    if (draw.chance(0.5))
      this.#append([{ op: 'quota', prefix: 'a/', keysMax: 0, bytesMax: draw.of(500, 8000) }]);
    const [upgradeAt, largeDeleteAt] = [draw.integer(0, 1.5 * ROUNDS), draw.integer(0, 4 * ROUNDS)];
    const [familyAt, journalAt] = [draw.integer(0, 2 * ROUNDS), draw.integer(0, 3 * ROUNDS)];
    for (let round = 0; round < ROUNDS; round += 1) {
      if (round === upgradeAt) this.#append([{ op: 'upgrade', format: newest, wallClockOffsetMs: 0 }]);
      if (this.state.format >= FIRST_FORMAT.keptChanges && draw.uses('edits')) this.#append([drawEdit(draw)]);
      if (round === largeDeleteAt) this.#deleteManyKeys();
      if (round === familyAt) this.#startFamily();
      if (round === ROUNDS - 1 - (familyAt % 50)) this.#replaceRunningJobs();
      if (round === journalAt) for (const command of drawLongJournal(draw)) this.#append([command]);
      this.#append(this.#drawEntry());
      if (round % 5 === 4) inspect?.(this.state);
    }
  }

  /** No index may outlive its keys. */
  #deleteAll(): void {
    const { state } = this;
    for (const prefix of ['a', 'b', 'z']) this.#append([{ op: 'delete-prefix', prefix }]);
    for (let [next] = state.pendingDeletes; next !== undefined; [next] = state.pendingDeletes)
      this.#append([{ op: 'purge', revision: next.revision, rowsMax: 5000 }]);
    if (state.format >= FIRST_FORMAT.jobRecords)
      for (const key of QUEUES) this.#append([{ op: 'convert-jobs', key }]);
    for (
      let left = 5;
      left > 0 && [...state.rows.keys()].some((row) => row.startsWith(LINK_TASK_ROWS.gte));
      left -= 1
    )
      this.#append([{ op: 'follow-links' }]);
    const left = [...state.rows.keys()].filter((row) => /^[akjqx]/.test(row));
    assert(left.length === 0, `rows have outlived their keys: ${JSON.stringify(left)}`);
  }

  compareReplicas(): void {
    const draw = this.#draw;
    this.#replay('with warm caches', () => 1);
    this.#replay('in the largest batches', () => Infinity);
    const interrupt = (replica: Replica): number => {
      if (draw.chance(0.05)) replica.installSnapshot();
      if (draw.chance(0.2)) replica.restart();
      return draw.integer(1, 6);
    };
    this.#replay(
      'with restarts and snapshots',
      interrupt,
      (row) => isHistoryRow(row) || isBlobRow(row) || EXTENT_ROWS.includes(row),
    );
  }

  /** @param beforeBatch returns the most entries that the batch may have */
  #replay(how: string, beforeBatch: (replica: Replica) => number, mayDiffer?: (row: Row) => boolean): void {
    const replica = new Replica();
    while (replica.index < this.log.length) {
      const from = replica.index;
      for (const [at, results] of replica
        .applyBatch(this.log.slice(from, from + beforeBatch(replica)))
        .entries())
        assert(
          encodeResults(results).equals(encodeResults(this.results[from + at]!)),
          `a result differs ${how}: entry ${from + at + 1}`,
        );
    }
    compareRows(how, this.state.rows, replica.rows, mayDiffer);
    checkDerivedRows(replica);
  }

  #drawEntry(): Command[] {
    const draw = this.#draw;
    if (this.#tagged.length > 0 && draw.chance(0.05)) return [draw.pick(this.#tagged.slice(-6))];
    if (draw.chance(0.9)) return [this.#drawAllowed()];
    const writes = draw.many(12, () =>
      this.#drawAllowed(draw.chance(0.7) ? 'txn' : draw.of('set', 'increment', 'delete', 'lock', 'unlock')),
    );
    // A retry may share the entry of other writes, even that of its first attempt.
    writes.push(...this.#tagged.slice(-2));
    const keys = new BatchKeys();
    const batch = writes.filter((write) => {
      const footprint = findFootprint(write, this.state.format);
      return footprint !== undefined && keys.add(footprint);
    });
    return batch.length > 0 ? batch : writes.slice(0, 1);
  }

  /** A command that a leader may propose in the present format. */
  #drawAllowed(op?: Command['op']): Command {
    for (;;) {
      const command = drawCommand(this.#draw, op);
      if (
        formatOf(command) > this.state.format ||
        (command.op === 'upgrade' && command.format > this.#formatMax)
      )
        continue;
      const isUpdate = 'access' in definitionOf(command);
      const mayHaveHeader = supports(this.state.format, 'headerSession') && REQUESTED.has(command.op);
      if (!(isUpdate || mayHaveHeader) || !this.#draw.uses('session')) return command;
      const hasHeader = mayHaveHeader && (!isUpdate || this.#draw.chance(0.2));
      // With gaps, so that a run fills several buckets of results.
      const seq = 5 * this.#tagged.length;
      const tagged = {
        ...command,
        session: { clientId: this.#clientId, seq, lowestPending: Math.max(0, seq - 20) },
        ...(hasHeader && { fingerprint: seq }),
      };
      this.#tagged.push(tagged);
      return tagged;
    }
  }

  /** Single commands seldom get as far as a parent whose child runs, fails and is retried. */
  #startFamily(): void {
    const draw = this.#draw;
    if (this.state.format < FIRST_FORMAT.children) return;
    const key = QUEUES[0];
    const claim = { op: 'claim', key, limit: 10, ttlMs: 100_000 } as const;
    const job = { ...JOB_DEFAULTS, value: draw.value(), delayMs: 0, maxAttempts: 1 };
    this.#append([{ op: 'enqueue', key, jobs: [job] }]);
    this.#append([claim]);
    const call = { op: 'call', key, ...draw.claim(key), name: draw.label(), child: { ...job, key } } as const;
    this.#append([{ op: 'txn', checks: [], ops: [call] }]);
    this.#append([claim]);
    while (draw.chance(0.7)) {
      const jobs = draw
        .jobs(key)
        .map(({ id, state, claim: revision = 0 }): JobAction =>
          state === 'active'
            ? { action: 'fail', id, claim: revision, error: draw.text() }
            : { action: 'retry', id },
        );
      this.#append([draw.chance(0.7) ? { op: 'settle', key, jobs } : claim]);
    }
  }

  /** Single commands seldom replace a running job, and then end its run. */
  #replaceRunningJobs(): void {
    const draw = this.#draw;
    if (this.state.format < FIRST_FORMAT.replacements) return;
    const key = QUEUES[0];
    const replace = (id: string) => ({ ...drawJob(draw), id, replace: true });
    for (let round = 0; round < 4; round += 1) {
      this.#append([{ op: 'enqueue', key, jobs: [replace(draw.newId())] }]);
      this.#append([{ op: 'claim', key, limit: 3, ttlMs: draw.duration() }]);
      const jobs = draw.jobs(key).flatMap(({ id, state }) => (state === 'active' ? replace(id) : []));
      if (jobs.length > 0) this.#append([{ op: 'enqueue', key, jobs }]);
      this.#append([{ op: 'settle', key, jobs: draw.many(3, () => drawAction(draw, key)) }]);
    }
  }

  /** The fillers use up the first batch of a delete, so that it leaves keys of a queue pending. */
  #deleteManyKeys(): void {
    const draw = this.#draw;
    const prefix = draw.of('a/', QUEUES[0], `${QUEUES[0]}records/`);
    const hasLease = draw.chance(0.2);
    const filler = { op: 'set', value: Buffer.alloc(0), ...(hasLease && { lease: 1 }) } as const;
    const length = FIRST_BATCH_KEYS_MAX + draw.integer(-3, 1);
    const fillers = Array.from({ length }, (_, at) => ({ ...filler, key: prefix + FILLER + String(at) }));
    for (const half of [fillers.slice(0, 500), fillers.slice(500)]) this.#append(half);
    const txn = drawCommand(draw, 'txn');
    assert(txn.op === 'txn');
    const deleting = {
      ...txn,
      ops: draw.shuffled([...txn.ops, { op: 'delete', start: prefix, end: 'b' } as const]),
    };
    if (hasLease) this.#append([{ op: 'end-lease', id: 1, isExpired: false }]);
    else if (formatOf(deleting) <= this.state.format) this.#append([deleting]);
    if (this.state.pendingDeletes.length === 0) this.#append([{ op: 'delete-prefix', prefix }]);
  }

  #append(commands: readonly Command[]): void {
    const draw = this.#draw;
    const encoded = commands.map((command, at) =>
      encodeCommand(
        command,
        'session' in command ? draw.of(this.state.index, draw.revision()) : undefined,
        needsAuthor(this.state.keepRules, command) ? { user: userOf(this.log.length + 1, at) } : undefined,
      ),
    );
    const bytes = encoded.length === 1 ? encoded[0]! : encodeBatch(encoded);
    // The stamps of a new leader may lie before those of the last one.
    this.#stampMs += draw.chance(0.01) ? 60_000 : draw.of(0, 0, 0.25, 5, 30, -3);
    const entry = { bytes, commands: commandsOf(bytes), index: this.log.length + 1, stampMs: this.#stampMs };
    this.log.push(entry);
    this.state.restart();
    const before = observe(this.state);
    const [results = []] = this.state.applyBatch([entry]);
    this.kept.follow(this.state, commands, results);
    checkWork(this.state, before, commands);
    checkValues(this.state, before, commands);
    if (this.state.format >= FIRST_FORMAT.reportRoom) checkQuotas(this.state, before, commands);
    this.results.push(results.map((result) => decodeResult(encodeResult(result))));
    if (this.state.format === STATE_FORMAT) this.#upgradedAt = Math.min(this.#upgradedAt, entry.index);
    if (results[0]?.status === 'registered') this.#clientId = results[0].clientId;
  }
}

export const encodeResults = (results: readonly CommandResult[]): Buffer =>
  Buffer.concat(results.map((result) => encodeResult(result)));

export function compareRows(
  how: string,
  expected: ReadonlyMap<Row, Buffer>,
  actual: ReadonlyMap<Row, Buffer>,
  mayDiffer?: (row: Row) => boolean,
): void {
  for (const row of new Set([...expected.keys(), ...actual.keys()])) {
    const [one, other] = [expected.get(row), actual.get(row)];
    if (mayDiffer?.(row) === true || (other !== undefined && one?.equals(other) === true)) continue;
    assert.fail(
      `a row differs ${how}: ${JSON.stringify([row, one?.toString('latin1'), other?.toString('latin1')])}`,
    );
  }
}
