/**
 * JavaScript callers may pass values that BullMQ's types forbid, such as a number as a string from
 * an environment variable. Redis gets every argument as a string, so it accepts them, and so must
 * we.
 */

/** Returns the fallback for null and for anything that isn't numeric. */
export function toNumber(value: unknown, fallback = 0): number {
  const number = Number(value ?? NaN);
  if (Number.isNaN(number)) return fallback;
  return Math.max(-Number.MAX_SAFE_INTEGER, Math.min(number, Number.MAX_SAFE_INTEGER));
}

/** Keeps undefined, so that the field isn't stored. */
export const toOptionalNumber = (value: unknown): number | undefined =>
  Number.isNaN(Number(value ?? NaN)) ? undefined : toNumber(value);

export const toInteger = (value: unknown, fallback = 0): number => Math.trunc(toNumber(value, fallback));
