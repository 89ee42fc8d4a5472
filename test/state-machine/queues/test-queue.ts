import { JOB_DEFAULTS, JOB_STATES } from '../../../api/queues.js';
import { decodeCommand, encodeCommand } from '../../../state-machine/codec/commands.js';
import { decodeResult, encodeResult } from '../../../state-machine/codec/results.js';
import type { Command, CommandResult } from '../../../state-machine/command.js';
import type { ClaimRef, ClaimCommand, JobAction, JobInput } from '../../../state-machine/queues/command.js';
import { keyIn, splitKey } from '../../../state-machine/queues/layout.js';
import { decodeJob, decodeStoredJob } from '../../../state-machine/queues/records.js';
import { summaryRow } from '../../../state-machine/queues/indexes/index-rows.js';
import { decodeSummary } from '../../../state-machine/queues/indexes/summary.js';
import type { KeyOp } from '../../../state-machine/operation.js';
import { Machine } from '../machine.js';

export const key = 'app/queues/mail/';

export const job = (value: string, options: Partial<JobInput> = {}): JobInput => ({
  ...{ value: Buffer.from(value), delayMs: 0, ...JOB_DEFAULTS },
  ...options,
});

export const set = (name: string, value: string | Buffer, ttlMs?: number): Command => ({
  ...{ op: 'set', key: name, value: Buffer.from(value) },
  ...(ttlMs !== undefined && { ttlMs }),
});

/** One queue on a state machine. Commands and results pass through their codecs. */
export class TestQueue {
  readonly machine: Machine;
  nowMs = 0;

  constructor(format?: number) {
    this.machine = new Machine(format);
  }

  run<Status extends CommandResult['status']>(command: Command, status?: Status) {
    const [result] = this.machine.apply(this.nowMs, decodeCommand(encodeCommand(command)));
    if (status !== undefined && result?.status !== status) throw new Error(`it is ${result?.status}`);
    return decodeResult(encodeResult(result!)) as CommandResult & { status: Status };
  }

  enqueue(...jobs: JobInput[]) {
    return this.run({ op: 'enqueue', key, jobs }, 'enqueued').jobs;
  }

  claim(limit = 10, ttlMs = 1000, hints: Pick<ClaimCommand, 'worker' | 'busy'> = {}) {
    const { jobs, revision } = this.run({ op: 'claim', key, limit, ttlMs, ...hints }, 'claimed');
    return jobs.map(({ record, value }) => ({
      ...decodeJob(record)!,
      claim: revision,
      value: String(value),
    }));
  }

  claimValues(limit?: number): string[] {
    return this.claim(limit).map(({ value }) => value);
  }

  settle(...jobs: JobAction[]): string[] {
    return this.run({ op: 'settle', key, jobs }, 'settled').jobs.map(({ state }) => state);
  }

  complete(...claims: ClaimRef[]): string[] {
    return this.settle(...claims.map(({ id, claim }) => ({ action: 'complete', id, claim }) as const));
  }

  /** The claim of the next job. */
  take(): ClaimRef {
    const { id, claim } = this.claim(1)[0]!;
    return { id, claim };
  }

  commit(...ops: KeyOp[]): CommandResult {
    return this.run({ op: 'txn', checks: [], ops });
  }

  read(name: string): Buffer | undefined {
    const entry = this.machine.entries().find((one) => one.key === name);
    return entry && Buffer.from(entry.value, 'hex');
  }

  get(id: string) {
    const bytes = this.read(keyIn(key, 'records', id));
    return bytes && decodeStoredJob(id, bytes);
  }

  get summary() {
    return decodeSummary(this.machine.rows.get(summaryRow(key)));
  }

  /** Lets time pass, and does what the sweeper would. */
  pass(durationMs: number): void {
    this.nowMs += durationMs;
    const expiring = this.machine.entries().filter(({ deadlineMs }) => deadlineMs !== 0);
    const keys = expiring.sort((a, b) => Math.abs(a.deadlineMs) - Math.abs(b.deadlineMs));
    this.run({ op: 'expire-keys', keys });
  }

  /** The state of each job, in either layout. */
  states(): string[] {
    return this.machine.entries().flatMap((entry) => {
      const { folder, name = '' } = splitKey(entry.key) ?? {};
      if (folder === 'records') return decodeStoredJob(name, Buffer.from(entry.value, 'hex'))?.state ?? [];
      return JOB_STATES.filter((state) => state === folder);
    });
  }

  /** The folder of each key under the queue. */
  folders(): string[] {
    return this.machine.entries().flatMap((entry) => splitKey(entry.key)?.folder ?? []);
  }
}
