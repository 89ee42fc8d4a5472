/** One request of a client and its response, either of which may be lost. */

import { ServiceError } from '../../../../api/service-error.js';
import type { StoreService } from '../../../../server/service/store-service.js';
import type { Host } from '../../../../apps/testing/cluster/host.js';
import type { Network } from '../../../../apps/testing/cluster/network.js';
import type { Process } from '../../../../apps/testing/cluster/process.js';
import type { Random } from '../../../../apps/testing/random.js';
import type { World } from '../../../../apps/testing/world.js';

/** The time until a machine without a process refuses the connection. */
const CONNECT_MS = 1;

export type Answer<T> =
  | { readonly type: 'done'; readonly value: T }
  | { readonly type: 'failed'; readonly code: string; readonly outcome: 'unknown' | 'not-applied' }
  | { readonly type: 'timeout' };

export interface ExchangeParts {
  readonly world: World;
  readonly network: Network;
  readonly random: Random;
  readonly name: string;
  readonly pace: { readonly requestTimeoutMs: number };
  /** The range of the timeout, as fractions of `requestTimeoutMs`. */
  readonly timeout: readonly [number, number];
}

export function exchange<T>(
  parts: ExchangeParts,
  host: Host,
  ask: (service: StoreService, process: Process) => Promise<T>,
  then: (answer: Answer<T>) => void,
): void {
  const { world, network, random, pace, name } = parts;
  const [least, most] = parts.timeout;
  let over = false;
  const settle = (answer: Answer<T>): void => {
    if (over) return;
    over = true;
    cancel();
    then(answer);
  };
  const givesUpMs = random.between(least, most) * pace.requestTimeoutMs;
  const cancel = world.after(givesUpMs, () => settle({ type: 'timeout' }));
  if (!host.isUp) {
    world.after(CONNECT_MS, () => settle({ type: 'failed', code: 'unavailable', outcome: 'not-applied' }));
    return;
  }
  network.sendOnce(name, host.id, () =>
    host.arrive((process) => {
      const answer = (value: Answer<T>): void => void network.sendOnce(host.id, name, () => settle(value));
      ask(process.service, process).then(
        (value) => answer({ type: 'done', value }),
        (error: unknown) => answer({ type: 'failed', ...faultOf(error) }),
      );
    }),
  );
}

/** An outcome is only certain if the product says so; any other error fails the run. */
export function faultOf(error: unknown): {
  readonly code: string;
  readonly outcome: 'unknown' | 'not-applied';
} {
  if (!(error instanceof ServiceError)) throw error;
  return { code: error.code, outcome: error.outcome };
}
