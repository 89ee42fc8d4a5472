import { TTL_MS_MAX } from '../../api/limits.js';

/**
 * The nearest valid TTL, since the libraries allow any number. Unlike a date, a TTL doesn't depend
 * on the application's clock. With its unit, a long one isn't mistaken for a timestamp.
 */
export function toTtl(ms: number): string {
  return `${Math.min(Math.max(1, Math.ceil(ms)), TTL_MS_MAX)}ms`;
}
