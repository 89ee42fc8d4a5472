/** Shared by all copies of this package. */
const BRAND = Symbol.for('quorumkv.unrecoverable');

/** Throw this from a handler when retrying can't help. The job becomes dead immediately. */
export class UnrecoverableError extends Error {
  override readonly name: string = 'UnrecoverableError';

  static {
    Reflect.defineProperty(this.prototype, BRAND, { value: true });
  }

  /** Accepts errors of other copies of this package: `quorumkv/testing`, for example, has one. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    if (Function.prototype[Symbol.hasInstance].call(this, value)) return true;
    return this === UnrecoverableError && value instanceof Error && BRAND in value;
  }
}

/** BullMQ's `UnrecoverableError` has only the name. */
export function isUnrecoverable(thrown: unknown): boolean {
  return thrown instanceof Error && (BRAND in thrown || thrown.name === 'UnrecoverableError');
}
