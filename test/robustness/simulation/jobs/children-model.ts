/** Parents and children in one queue, as the manual describes them. */

import type { ChildEnd } from '../../../../api/types/queues.js';
import type { CallOp } from '../../../../state-machine/queues/command.js';
import { invariant } from '../../../../raft/invariant.js';
import type { Job, MODEL_CASES, QueueModel } from './model.js';

interface Call {
  readonly parent: Job;
  readonly name: string;
  child?: Job;
  /** With the retries of the parent at that time. */
  report?: { readonly end: ChildEnd; readonly retries: number };
}

/** A retry of the parent voids a failure. */
const isAnswered = ({ parent, report }: Call): boolean =>
  report?.end === 'completed' || report?.retries === parent.retries;

export class ChildrenModel {
  readonly #queue: QueueModel;
  readonly #reached: (what: (typeof MODEL_CASES)[number]) => void;
  readonly #calls: Call[] = [];
  readonly #ends: { call: Call; child: Job; end: ChildEnd; result: string }[] = [];

  constructor(queue: QueueModel, reached: (what: (typeof MODEL_CASES)[number]) => void) {
    this.#queue = queue;
    this.#reached = reached;
  }

  /** The jobs that have children, and whether one of these has failed since the last retry. */
  get parents(): { readonly job: Job; readonly hasFailed: boolean }[] {
    return this.#calls
      .filter(({ parent }) => this.#exists(parent))
      .map((call) => ({ job: call.parent, hasFailed: isAnswered(call) && call.report?.end !== 'completed' }));
  }

  /** The children that the cluster has yet to cancel. */
  get orphans(): string[] {
    return this.#calls.flatMap(({ parent, child }) =>
      child && this.#exists(child) && child.state !== 'dead' && !this.#exists(parent) ? child.id : [],
    );
  }

  #holdsUp(job: Job | undefined, group: string): boolean {
    if (job === undefined || !this.#exists(job) || job.state === 'dead') return false;
    const call = this.#calls.find(({ child }) => child === job);
    return job.input.group === group || this.#holdsUp(call?.parent, group);
  }

  /** @param takeId gives the id of the child that the cluster has added, if any */
  call({ id, name, child: input }: CallOp, takeId: () => string | undefined): void {
    const queue = this.#queue;
    const parent = queue.jobs.get(id)!;
    const call = this.#calls.find((one) => one.parent === parent && one.name === name) ?? { parent, name };
    const isBlocked = ({ group }: Job['input']) => group !== undefined && this.#holdsUp(parent, group);
    const earlier = call.child && this.#exists(call.child) ? call.child : undefined;
    if (isAnswered(call) || (earlier !== undefined && earlier.state !== 'dead')) return;
    if (call.child === undefined) this.#calls.push(call);
    else this.#reached('called a child again');
    if (earlier !== undefined && !isBlocked(earlier.input)) {
      queue.settle({ action: 'retry', id: earlier.id });
      return;
    }
    const childId = takeId();
    invariant(childId !== undefined, `the call ${name} of ${id} has added no child`);
    queue.enqueue(childId, input);
    const child = (call.child = queue.jobs.get(childId)!);
    child.onEnd = (end, result = '') => void this.#ends.push({ call, child, end, result });
    parent.hasSteps = true;
    if (isBlocked(input)) queue.kill(child);
    // It stays a child, though its end no longer counts.
    if (earlier !== undefined) this.#calls.push({ parent, name: '', child: earlier });
  }

  /** At the end of a command. Returns what each parent in turn must have got. */
  report(): string[] {
    const ends = this.#ends.splice(0);
    const parents = ends.map(({ call }) => call.parent);
    ends.sort((a, b) => parents.indexOf(a.call.parent) - parents.indexOf(b.call.parent));
    return ends.flatMap(({ call, child, end, result }) => {
      const { parent, name } = call;
      if (!this.#exists(parent) || call.child !== child || (isAnswered(call) && end !== 'completed'))
        return [];
      call.report = { end, retries: parent.retries };
      this.#queue.deliver(parent, name);
      if (end === 'completed') parent.failedCalls.delete(name);
      else parent.failedCalls.add(name);
      this.#reached('reported the end of a child');
      return `${parent.id} ${name} ${end} ${result}`;
    });
  }

  /** The queue is so small that one entry must cancel all orphans. */
  cancelOrphans(ids: readonly string[]): void {
    // One that was dead when its parent went may be retried, and then runs on.
    const spared = this.orphans.filter((id) => !ids.includes(id) && this.#queue.jobs.get(id)?.retries === 0);
    invariant(spared.length === 0, `${spared.join()} have outlived their parents`);
    for (const id of ids) {
      invariant(this.orphans.includes(id), `${id} was cancelled, but is no orphan`);
      this.#queue.settle({ action: 'cancel', id });
      this.#reached('cancelled an orphan');
    }
  }

  #exists(job: Job): boolean {
    return this.#queue.jobs.get(job.id) === job && job.state !== 'completed' && job.state !== 'cancelled';
  }
}
