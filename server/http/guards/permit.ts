/** Follows the rights of an admitted request for as long as it lasts. */

import type { Authenticator, AuthRequest } from '../../access/authenticator.js';
import { type Principal, includesRights } from '../../access/principal.js';
import { ServiceError } from '../../service/service.js';
import { unauthenticated } from '../errors.js';

export class Permit {
  readonly principal: Principal | undefined;
  readonly #authenticator: Authenticator;
  readonly #request: AuthRequest;
  readonly #generation: number;

  /** @param principal as which the request has just been admitted; undefined: anonymously */
  constructor(authenticator: Authenticator, request: AuthRequest, principal: Principal | undefined) {
    this.#authenticator = authenticator;
    this.#request = request;
    this.principal = principal;
    this.#generation = authenticator.generation;
  }

  /** Throws `unauthenticated` or `forbidden` if the client has lost a right since its admission. */
  check(): void {
    if (!this.#isInDoubt()) return;
    const current = this.#authenticator.principalOf(this.#request);
    if (current === undefined) throw unauthenticated('the credentials of this request are no longer valid');
    if (this.principal === undefined || !includesRights(current, this.principal))
      throw new ServiceError('forbidden', `${current.name} has lost rights during this request; repeat it`);
  }

  /**
   * Calls `end` once the credentials give other rights, or none; at once if they do so already.
   * Further rights count as well, since a watch would leave out the keys that they allow. Returns a
   * function that unsubscribes.
   */
  onChange(end: () => void): () => void {
    let timer: NodeJS.Timeout | undefined;
    const unsubscribe = (): void => {
      clearTimeout(timer);
      stopListening();
    };
    const review = (): void => {
      clearTimeout(timer);
      // Taken first, or a token that expires during the review would get no timer.
      const leftMs = (this.principal?.expiresMs ?? 0) - Date.now();
      if (this.#hasChanged()) {
        unsubscribe();
        end();
        return;
      }
      if (leftMs >= 0) timer = setTimeout(review, leftMs + 1).unref();
    };
    const stopListening = this.#authenticator.onChange(review);
    review();
    return unsubscribe;
  }

  #hasChanged(): boolean {
    if (!this.#isInDoubt()) return false;
    const [before, current] = [this.principal, this.#authenticator.principalOf(this.#request)];
    if (before === undefined || current === undefined) return true;
    return !includesRights(current, before) || !includesRights(before, current);
  }

  /** Saves hashing the token again while nothing has happened. */
  #isInDoubt(): boolean {
    const { generation, isRequired } = this.#authenticator;
    const expiresMs = this.principal?.expiresMs;
    const isExpired = expiresMs !== undefined && expiresMs <= Date.now();
    return isRequired && (generation !== this.#generation || isExpired);
  }
}
