/** Shared by all copies of this package. */
const BRAND = Symbol.for('quorumkv.unrecoverable');

/** Throw this from a handler when retrying can't help. The job becomes dead immediately. */
export class UnrecoverableError extends Error {
  override readonly name: string = 'UnrecoverableError';

  static {
    Reflect.defineProperty(this.prototype, BRAND, { value: true });
  }
}

/** The class of an earlier release, and that of BullMQ, have only the name. */
export function isUnrecoverable(thrown: unknown): boolean {
  return thrown instanceof Error && (BRAND in thrown || thrown.name === 'UnrecoverableError');
}
