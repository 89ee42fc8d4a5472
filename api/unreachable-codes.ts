/**
 * The errors of a connection that suggest that the peer's machine is down. Other errors come from
 * the peer's kernel or from this process, so the machine may be up.
 */
export const UNREACHABLE_CODES: ReadonlySet<string> = new Set([
  'EHOSTUNREACH',
  'EHOSTDOWN',
  'ENETUNREACH',
  'ETIMEDOUT',
]);
