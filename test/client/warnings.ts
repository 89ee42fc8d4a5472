/** Takes expected warnings out of the output, so that an unexpected one stands out. */

import { setImmediate } from 'node:timers/promises';
import type { ExecutionContext } from 'ava';

const collectors = new Set<{ readonly pattern: RegExp; readonly messages: string[] }>();

const emitWarning = process.emitWarning.bind(process);
process.emitWarning = (warning: string | Error, ...rest: unknown[]): void => {
  const message = typeof warning === 'string' ? warning : warning.message;
  const expecting = [...collectors].filter(({ pattern }) => pattern.test(message));
  for (const { messages } of expecting) messages.push(message);
  if (expecting.length === 0) Reflect.apply(emitWarning, process, [warning, ...rest]);
};

/** Returns a function that resolves with the matching warnings of the process since this call. */
export function collectWarnings(t: ExecutionContext, pattern: RegExp): () => Promise<string[]> {
  const collector = { pattern, messages: [] };
  collectors.add(collector);
  t.teardown(() => void collectors.delete(collector));
  return () => setImmediate(collector.messages);
}
