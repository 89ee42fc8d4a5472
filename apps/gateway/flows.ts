/**
 * A flow is the pending requests of one user in one lane (`api/priority-lane.ts`). Each has a slot,
 * which stands for its connections to the nodes, and for its window of sequence numbers. So a user
 * that waits for its limit holds nothing that others need, nor its own renewals.
 */

/** Further flows share one slot for each lane. */
export const SLOTS_MAX = 256;
const SHARED_SLOTS = { ordinary: 0, priority: 1 };

export interface Flow {
  readonly slot: number;
  readonly requests: number;
}

export class Flows {
  readonly #flows = new Map<string, { readonly slot: number; requests: number }>();
  /** The slot that was freed last is taken next, since its connections are still open. */
  readonly #freeSlots = Array.from({ length: SLOTS_MAX }, (_, at) => SLOTS_MAX + 1 - at);

  /**
   * @param user the credentials of the request, which only a node can check, or else its address
   */
  async run<T>(user: string, isPriority: boolean, work: (flow: Flow) => Promise<T>): Promise<T> {
    const lane = isPriority ? 'priority' : 'ordinary';
    const key = `${lane} ${user}`;
    const flow = this.#flows.get(key) ?? { slot: this.#freeSlots.pop() ?? SHARED_SLOTS[lane], requests: 0 };
    this.#flows.set(key, flow);
    flow.requests += 1;
    try {
      return await work(flow);
    } finally {
      flow.requests -= 1;
      if (flow.requests === 0) this.#flows.delete(key);
      if (flow.requests === 0 && flow.slot !== SHARED_SLOTS[lane]) this.#freeSlots.push(flow.slot);
    }
  }
}
