/** A call that means the same to every server, although revisions and lease ids differ. */

import { inspect } from 'node:util';

export type Fields = Readonly<Record<string, unknown>>;

export interface Step {
  /** Without its package, such as `KV/Put`; or `EVENTS`. */
  readonly method: string;
  readonly request: Fields;
  /** The call carries the latest token of this user, if there is one. */
  readonly user?: string;
}

/** No call of the API: its answer is what the open watches have received since the last one. */
export const EVENTS = 'events';

/** The revision that is `back` writes before the newest one, plus `offset`. */
export class Revision {
  readonly back: number;
  readonly offset: number;

  constructor(back: number, offset = 0) {
    this.back = back;
    this.offset = offset;
  }

  [inspect.custom](): string {
    return `<${this.back} writes ago${this.offset === 0 ? '' : ` + ${this.offset}`}>`;
  }
}

/** A lease whose id the server has chosen, by the order of the grants. */
export class ChosenLease {
  readonly index: number;

  constructor(index: number) {
    this.index = index;
  }

  [inspect.custom](): string {
    return `<chosen lease ${this.index}>`;
  }
}

/** Whether the value, or a message at any depth in it, passes the test. */
export function contains(value: unknown, test: (message: Fields) => boolean): boolean {
  if (typeof value !== 'object' || value === null) return false;
  return test(value as Fields) || Object.values(value).some((part) => contains(part, test));
}

/** Bytes are written as latin1 text in steps and answers, which makes them readable. */
export function format(value: unknown): string {
  const text = inspect(value, {
    depth: null,
    breakLength: Infinity,
    compact: true,
    maxStringLength: 100,
    maxArrayLength: 12,
  });
  return text.replace(/[\xa0-\xff]/g, (byte) => `\\x${byte.charCodeAt(0).toString(16).toUpperCase()}`);
}

export function formatStep({ method, request, user }: Step): string {
  return `${user === undefined ? '' : `${user}: `}${method} ${format(request)}`;
}
