/**
 * Counts the calls of a client, and holds them to its operations and bytes per second. They wait
 * before their rights are checked. What a call returns is counted afterwards, and delays the next.
 */

import type { Consistency } from '../../api/types.js';
import type { Update } from '../../machine/command.js';
import { isReadOnly, type AnyTxn } from '../../machine/any-txn.js';
import type { WatchQuery } from '../../store/changes.js';
import { type Amount, isUpkeep, measureCall, measureEntries, sumAmounts } from '../admission/cost.js';
import { returnedBytes } from '../service/pipeline.js';
import type {
  ClientService,
  PipelineOp,
  PipelineOutcome,
  PipelineResult,
  Service,
} from '../service/service.js';
import { type ClientRights, GuardedService } from './guarded-service.js';

type Args<Method extends keyof ClientService> = Parameters<ClientService[Method]>;

const ONE: Amount = { operations: 1, bytes: 0 };

/** Methods that this class does not override, such as waits and administration, are not counted. */
export class MeteredService extends GuardedService {
  readonly #client: ClientRights;

  constructor(node: Service, client: ClientRights) {
    super(node, client);
    this.#client = client;
  }

  /** @param measure what its result adds */
  #meter<T>(amount: Amount, call: () => Promise<T>, measure?: (result: T) => Amount): Promise<T> {
    const { admitter } = this.#client;
    if (admitter === undefined) return call();
    const result = admitter.pace([amount], call);
    if (measure === undefined) return result;
    return result.then((found) => {
      admitter.charge(measure(found));
      return found;
    });
  }

  #meterUpkeep<T>(amount: Amount, call: () => Promise<T>): Promise<T> {
    return this.#client.admitter?.tryAllowance([amount]) === true ? call() : this.#meter(amount, call);
  }

  override update<C extends Update>(command: C) {
    const { op } = command;
    const update = () => super.update(command);
    if (isUpkeep(command)) return this.#meterUpkeep(measureCall(command), update);
    if (op !== 'claim' && op !== 'txn' && op !== 'compare-txn')
      return this.#meter(measureCall(command), update);
    return this.#meter(measureCall(command), update, (result) => measureOutcome({ op, result }));
  }

  /** If the limits allow only its first operations, the others fail, and so keep their order. */
  override pipeline(ops: readonly PipelineOp[], consistency: Consistency): Promise<PipelineResult> {
    const { admitter } = this.#client;
    if (admitter === undefined) return super.pipeline(ops, consistency);
    const calls = ops.map(measureCall);
    if (ops.every(isUpkeep) && admitter.tryAllowance(calls)) return super.pipeline(ops, consistency);
    return admitter.pace(calls, async (count, error) => {
      const result = await super.pipeline(error === undefined ? ops : ops.slice(0, count), consistency);
      const { outcomes, revision } = result;
      admitter.charge(sumAmounts(outcomes.map(measureOutcome)));
      if (error === undefined) return result;
      return { outcomes: ops.map((_, at) => outcomes[at] ?? { op: 'failed', error }), revision };
    });
  }

  override readTxn<C extends AnyTxn>(txn: C, consistency: Consistency) {
    if (!isReadOnly(txn)) return this.update(txn);
    const read = () => super.readTxn(txn, consistency);
    return this.#meter(measureCall(txn), read, (result) => measureOutcome({ op: txn.op, result }));
  }

  override readTxnAt<C extends AnyTxn>(txn: C, at: Args<'readTxnAt'>[1]) {
    const read = () => super.readTxnAt(txn, at);
    return this.#meter(measureCall(txn), read, (result) => measureOutcome({ op: txn.op, result }));
  }

  override read(...[keys, consistency, at]: Args<'read'>) {
    const amount = { operations: keys.length, bytes: 0 };
    return this.#meter(amount, () => super.read(keys, consistency, at), measureFound);
  }

  override list(...[query, consistency]: Args<'list'>) {
    return this.#meter(ONE, () => super.list(query, consistency), measureFound);
  }

  override keyHistory(...args: Args<'keyHistory'>) {
    const read = () => super.keyHistory(...args);
    return this.#meter(ONE, read, ({ items }) => measureFound({ entries: items.map(({ entry }) => entry) }));
  }

  override openWatch(...[query, from]: Args<'openWatch'>) {
    return super.openWatch(this.#withCount(query), from);
  }

  override watch(...[query, ...rest]: Args<'watch'>) {
    return super.watch(this.#withCount(query), ...rest);
  }

  #withCount(query: WatchQuery): WatchQuery {
    return { ...query, onRead: (events) => this.#client.admitter?.countEvents(events) };
  }

  override openSession() {
    return this.#meterUpkeep(ONE, () => super.openSession());
  }

  override closeSession(...[id]: Args<'closeSession'>) {
    return this.#meterUpkeep(ONE, () => super.closeSession(id));
  }

  override keepAlive(...[id, ttlLeftMs]: Args<'keepAlive'>) {
    return this.#meterUpkeep(ONE, () => super.keepAlive(id, ttlLeftMs));
  }

  override grantLease(...[ttlMs, id]: Args<'grantLease'>) {
    return this.#meter(ONE, () => super.grantLease(ttlMs, id));
  }

  override revokeLease(...[id]: Args<'revokeLease'>) {
    return this.#meter(ONE, () => super.revokeLease(id));
  }

  override leases() {
    return this.#meter(ONE, () => super.leases());
  }

  override leasePage(...args: Args<'leasePage'>) {
    return this.#meter(ONE, () => super.leasePage(...args));
  }

  override lockPage(...args: Args<'lockPage'>) {
    return this.#meter(ONE, () => super.lockPage(...args));
  }

  override job(...args: Args<'job'>) {
    return this.#meter(
      ONE,
      () => super.job(...args),
      (job) => ofBytes(job?.value?.length ?? 0),
    );
  }

  override jobPage(...args: Args<'jobPage'>) {
    const read = () => super.jobPage(...args);
    return this.#meter(ONE, read, ({ jobs }) =>
      ofBytes(jobs.reduce((sum, { value }) => sum + (value?.length ?? 0), 0)),
    );
  }

  override jobSteps(...args: Args<'jobSteps'>) {
    return this.#meter(ONE, () => super.jobSteps(...args));
  }

  override queueStats(...args: Args<'queueStats'>) {
    return this.#meter(ONE, () => super.queueStats(...args));
  }

  override queuePage(...args: Args<'queuePage'>) {
    return this.#meter(ONE, () => super.queuePage(...args));
  }

  override configureQueue(...args: Args<'configureQueue'>) {
    return this.#meter(ONE, () => super.configureQueue(...args));
  }

  override putSchedule(...args: Args<'putSchedule'>) {
    return this.#meter(ONE, () => super.putSchedule(...args));
  }
}

function measureFound({ entries }: { readonly entries: Parameters<typeof measureEntries>[0] }): Amount {
  return ofBytes(measureEntries(entries));
}

/** A claim costs one operation for each job. The first job was charged before the call. */
function measureOutcome(outcome: PipelineOutcome): Amount {
  const result = 'result' in outcome ? outcome.result : undefined;
  const operations = result?.status === 'claimed' ? Math.max(0, result.jobs.length - 1) : 0;
  return { operations, bytes: returnedBytes(outcome) };
}

function ofBytes(bytes: number): Amount {
  return { operations: 0, bytes };
}
