import { isatty } from 'node:tty';

/** The terminals in which this process was started. */
const TERMINALS = [0, 1, 2].filter((descriptor) => isatty(descriptor));

/**
 * Whether SIGHUP was sent because the terminal has closed. Under `nohup`, there is none: since
 * Node.js resets ignored signals, programs must survive the signal themselves.
 */
export function hasLostTerminal(): boolean {
  return TERMINALS.length > 0 && !TERMINALS.some((descriptor) => isatty(descriptor));
}
