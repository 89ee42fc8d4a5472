import { Random } from '../../../apps/testing/random.js';
import { splitKey } from '../../../state-machine/queues/layout.js';
import { decodeJob, decodeStoredJob, type JobRecord } from '../../../state-machine/queues/records.js';
import type { Replica } from './replica.js';

/** The last one lies below the first. */
export const QUEUES = ['a/queues/q/', 'b/queues/é/', 'a/queues/q/records/queues/r/'] as const;

/** A way to draw each optional field. So a new field does not compile until it has one. */
export type Options<T> = {
  readonly [Name in keyof T as undefined extends T[Name] ? Name : never]-?: () => NonNullable<T[Name]>;
};

/** Draws from few names, and from what the state has, so that commands meet each other. */
export class Draw extends Random {
  readonly state: Replica;
  readonly #ids = ['j', 'k', 'l/%', 'é', 'm', 'n'].slice(0, this.integer(1, 6));
  readonly #queues = QUEUES.slice(0, this.of(1, 1, 2, 3));
  readonly #rates = new Map<string, number>();

  constructor(seed: number, state: Replica) {
    super(seed);
    this.state = state;
  }

  of<const T>(...items: T[]): T {
    return this.pick(items);
  }

  many<T>(max: number, create: () => T, min = 1): T[] {
    return Array.from({ length: this.integer(min, max) }, create);
  }

  /** Each seed leaves out some features and stresses others (Groce et al., "Swarm Testing"). */
  uses(feature: string): boolean {
    if (!this.#rates.has(feature)) this.#rates.set(feature, this.of(0.01, 0.1, 0.3, 0.7));
    return this.chance(this.#rates.get(feature)!);
  }

  choose<Name extends string>(names: readonly Name[]): Name {
    for (;;) {
      const name = this.pick(names);
      if (this.uses(name)) return name;
    }
  }

  variant<T>(table: Readonly<Record<string, (draw: Draw) => T>>): T {
    return table[this.choose(Object.keys(table))]!(this);
  }

  options<T>(options: Options<T>): Pick<T, keyof Options<T> & keyof T> {
    const used = Object.entries<() => unknown>(options).filter(([name]) => this.uses(name));
    return Object.fromEntries(used.map(([name, create]) => [name, create()])) as T;
  }

  readonly yes = (): true => true;
  readonly queue = (): string => this.pick(this.#queues);
  readonly label = (): string => this.of('g', 'g', 'gg', 'ü');
  readonly duration = (): number => this.of(1, 20, 200, 200, 5000, 100_000);
  readonly date = (): number => Math.max(0, this.state.nowMs + this.of(-50, 0, 20, 200, 5000));
  readonly lease = (): number => this.of(1, 1, 2);
  readonly revision = (): number => Math.max(0, this.state.index - this.of(0, 1, 2, 5, Infinity));
  readonly text = (): string => this.of('e', '\u0001'.repeat(500));
  /** On both sides of the sizes at which values get keys and rows of their own. */
  readonly value = (): Buffer => Buffer.alloc(this.of(0, 1, 1, 1, 1024, 1025, 2049, 4200), this.of('1', '2'));
  readonly newId = (): string => this.pick(this.#ids);

  id(queue: string): string {
    const jobs = this.chance(0.5) ? this.jobs(queue) : [];
    return jobs.length > 0 ? this.pick(jobs).id : this.newId();
  }

  claim(queue: string): { id: string; claim: number } {
    const active = this.chance(0.9) ? this.jobs(queue).filter(({ claim }) => claim !== undefined) : [];
    const { id = this.newId(), claim = this.revision() } = active.length > 0 ? this.pick(active) : {};
    return { id, claim };
  }

  /** In either layout. */
  jobs(queue: string): JobRecord[] {
    return this.state.keys().flatMap(({ key, value }) => {
      const parts = splitKey(key);
      if (parts?.queue !== queue) return [];
      if (parts.folder === 'active') return decodeJob(value) ?? [];
      return parts.folder === 'records' ? (decodeStoredJob(parts.name, value) ?? []) : [];
    });
  }
}
