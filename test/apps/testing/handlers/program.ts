/** Draws handlers. Each choice that one makes leads to a step, whose function reports it. */

import type { Job } from 'quorumkv';
import type { Random } from '../../../../apps/testing/random.js';

/** What a handler does besides the calls of its job. */
export interface Scene {
  readonly job: Job;
  /** An `await` outside of a step. */
  lookUp(): Promise<void>;
  /** The function of a step. Resolves with the number of its earlier calls. */
  work(name: string, ms: number): Promise<number>;
  choose(choice: string, way: string): void;
  /**
   * The job reacts to the failure of this step, which only a retry may run again.
   * @param isQuoted it then throws only the text of the error, so the retry has to name the step
   */
  undo(name: string, isQuoted: boolean): void;
  send(name: string): Promise<unknown>;
  /** Calls a child that takes this time, and returns its name or dies. */
  call(name: string, ms: number, dies: boolean): Promise<unknown>;
  /** A fault may strike here. */
  tick(): void;
}

/**
 * `plain`: look-ups run between the other parts, and keep what `defer` holds. `hidden`: they also
 * run beside them, where a worker can't see them. `declared`: the same with `idleMs`, by which they
 * keep that and their slot. Steps keep their slot in every mode.
 */
export type Mode = 'plain' | 'hidden' | 'declared';

interface Part {
  readonly text: string;
  readonly run: (scene: Scene) => Promise<unknown>;
}

/** Few and short, so that many outcomes share their millisecond. */
const TIMES_MS = [0, 0, 1, 2, 5, 5, 30];

const LOOK_UP: Part = { text: 'lookUp', run: (scene) => scene.lookUp() };
const WRAPPERS = {
  same: (error: Error) => error,
  cause: (cause: Error) => new Error('declined for good', { cause }),
  text: ({ message }: Error) => new Error(`undone: ${message}`),
};

export class Program {
  /** When each is sent; 0 is together with the job. */
  readonly messages = new Map<string, number>();
  readonly main: Part;
  readonly #random: Random;
  readonly #mode: Mode;
  #count = 0;

  constructor(random: Random, mode: Mode) {
    this.#random = random;
    this.#mode = mode;
    const draw = () =>
      random.pick([
        () => this.#draw(2),
        () => this.#race(1),
        () => this.#flaky(),
        () => this.#lateRace(),
        () => this.#saga(),
      ])();
    const parts = random.chance(0.3) ? [draw(), draw()] : [draw()];
    // The sleep brings about another run, which has to take the same way.
    this.main = inTurn([...parts, LOOK_UP, this.#sleep(50)]);
  }

  #name(kind: string): string {
    return `${kind}${(this.#count += 1)}`;
  }

  #several(draw: () => Part): Part[] {
    return Array.from({ length: this.#random.integer(2, 3) }, draw);
  }

  #draw(depth: number): Part {
    if (depth === 0) return this.#leaf();
    const below = () => this.#several(() => this.#draw(depth - 1));
    const hidden =
      this.#mode !== 'plain' ? [() => this.#lookUp(), () => this.#ask(), () => this.#background(depth)] : [];
    return this.#random.pick([
      () => this.#leaf(),
      () => this.#race(depth - 1),
      () => this.#catch(),
      () => inTurn(below()),
      () => together('all', below()),
      () => together('allSettled', below()),
      ...hidden,
    ])();
  }

  #leaf(): Part {
    if (this.#drawsChild()) return this.#child();
    return this.#random.pick([() => this.#step(), () => this.#sleep(), () => this.#receive()])();
  }

  #step(failures = 0, name = this.#name('step')): Part {
    const ms = this.#random.pick(TIMES_MS);
    const retries = failures === 0 && this.#mode === 'declared' && this.#random.chance(0.15) ? 2 : 0;
    const options = retries === 0 ? {} : { backoffMs: this.#random.pick([0, 300]) };
    return {
      text: `${name}(${ms} ms, ${failures} failures, ${retries} retries)`,
      run: (scene) =>
        scene.job.step(
          name,
          async () => {
            if ((await scene.work(name, ms)) < failures + retries) throw new Error('declined');
            return name;
          },
          options,
        ),
    };
  }

  #drawsChild(): boolean {
    return this.#mode === 'declared' && this.#random.chance(0.25);
  }

  /** One that dies does so until it is retried. */
  #child(dies = false, name = this.#name('child')): Part {
    const ms = this.#random.pick(TIMES_MS);
    return {
      text: `call ${name}(${ms} ms${dies ? ', dies' : ''})`,
      run: (scene) => scene.call(name, ms, dies),
    };
  }

  #sleep(ms = this.#random.pick(TIMES_MS)): Part {
    const name = this.#name('sleep');
    return {
      text: `${name}(${ms} ms)`,
      run: (scene) => (scene.tick(), scene.job.sleep(name, ms).then(() => name)),
    };
  }

  #receive(atMs = this.#random.pick([0, 0, 10, 40, 300])): Part {
    const name = this.#name('receive');
    const waitMs = atMs < Infinity && this.#random.chance(0.3) ? 20 : undefined;
    if (atMs < Infinity) this.messages.set(name, atMs);
    return {
      text: `${name}(at ${atMs}, wait ${waitMs})`,
      run: (scene) => (scene.tick(), scene.job.receive(name, { waitMs })),
    };
  }

  #lookUp(): Part {
    return inTurn([LOOK_UP, this.#step()]);
  }

  /** Its error ends the attempt, whatever the other branch has begun meanwhile. */
  #flaky(): Part {
    const between = this.#random.pick([() => this.#leaf(), () => this.#lookUp()])();
    const parts = [this.#wrap(this.#step(1)), inTurn([this.#step(), between, this.#step()])];
    return this.#random.pick([together('all', parts), rethrow(parts)]);
  }

  /** It undoes a step and throws its error, so the job is dead until the trial retries it. */
  #saga(): Part {
    const name = this.#name('step');
    const step = this.#wrap(this.#drawsChild() ? this.#child(true, name) : this.#step(1, name));
    const { text, run } = this.#random.pick([step, rethrow([step, this.#step()])]);
    const [looksUp, [way, wrap]] = [this.#random.chance(0.3), this.#random.pick(Object.entries(WRAPPERS))];
    return {
      text: `saga(${text}, ${looksUp ? 'lookUp, ' : ''}${way})`,
      run: (scene) =>
        run(scene).catch(async (error: unknown) => {
          if (looksUp) await scene.lookUp();
          await scene.job.step(`undo ${name}`, () => scene.undo(name, way === 'text'));
          throw wrap(error as Error);
        }),
    };
  }

  #wrap(part: Part): Part {
    return this.#random.pick([part, inTurn([part])]);
  }

  #choose({ text, run }: Part): Part {
    const name = this.#name('choice');
    return {
      text: `${name}(${text})`,
      async run(scene) {
        const way = JSON.stringify([await run(scene)]);
        await scene.job.step(`${name} ${way}`.slice(0, 200), () => scene.choose(name, way));
        return name;
      },
    };
  }

  #race(depth: number): Part {
    const unsent = () => this.#receive(Infinity);
    const rival = () =>
      this.#random.pick([
        () => this.#draw(this.#mode !== 'plain' ? depth : 0),
        () => this.#leaf(),
        () => inTurn([this.#leaf()]),
        () => this.#catch(),
        () => together('all', [unsent(), unsent()]),
      ])();
    const parts = this.#several(rival).slice(1);
    parts.splice(this.#random.integer(0, parts.length), 0, this.#leaf());
    return this.#choose(together('race', parts));
  }

  /** The race begins when any number of its promises may be settled. */
  #lateRace(): Part {
    const parts = this.#several(() => this.#leaf());
    return this.#choose({
      text: `lateRace(${parts.map(({ text }) => text).join(', ')})`,
      async run(scene) {
        const promises = parts.map(({ run }) => run(scene));
        await scene.lookUp();
        return Promise.race(promises);
      },
    });
  }

  #catch(): Part {
    const step = this.#drawsChild() ? this.#child(true) : this.#step(1);
    const { text, run } = this.#random.pick([step, inTurn([step]), together('all', [step, this.#step()])]);
    return this.#choose({ text: `catch(${text})`, run: (scene) => run(scene).catch(() => 'caught') });
  }

  /** Only the work that the worker can't see brings the message about. */
  #ask(): Part {
    const name = this.#name('ask');
    return together('all', [
      inTurn([{ text: `receive ${name}`, run: ({ job }) => job.receive(name) }]),
      inTurn([
        this.#lookUp(),
        {
          text: name,
          run: (scene) => scene.job.step(`send ${name}`, () => scene.send(name)),
        },
      ]),
    ]);
  }

  /** Nothing awaits the first part while the second runs. */
  #background(depth: number): Part {
    const [first, second] = [this.#draw(depth - 1), this.#draw(depth - 1)];
    return {
      text: `background(${first.text}, ${second.text})`,
      async run(scene) {
        const promise = first.run(scene);
        return [await second.run(scene), await promise];
      },
    };
  }
}

function inTurn(parts: readonly Part[]): Part {
  return {
    text: `async { ${parts.map(({ text }) => text).join('; ')} }`,
    async run(scene) {
      let last: unknown;
      for (const { run } of parts) last = await run(scene);
      return last;
    },
  };
}

function rethrow(parts: readonly Part[]): Part {
  return {
    text: `rethrow(${parts.map(({ text }) => text).join(', ')})`,
    async run(scene) {
      for (const result of await Promise.allSettled(parts.map(({ run }) => run(scene))))
        if (result.status === 'rejected') throw result.reason;
    },
  };
}

function together(kind: 'all' | 'allSettled' | 'race', parts: readonly Part[]): Part {
  const combine: (promises: Promise<unknown>[]) => Promise<unknown> = Promise[kind].bind(Promise);
  return {
    text: `${kind}(${parts.map(({ text }) => text).join(', ')})`,
    run: (scene) => combine(parts.map(({ run }) => run(scene))),
  };
}
