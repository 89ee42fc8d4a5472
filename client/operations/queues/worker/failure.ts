/** Turns what a handler has thrown into text. It may throw anything, even what has no text. */

import { JOB_ERROR_LENGTH_MAX, JOB_STACK_LENGTH_MAX } from '../../../../api/queues.js';
import { isRecord } from '../../../json.js';

const CAUSES_SHOWN_MAX = 5;
const UNREADABLE = 'a value that is not an Error was thrown';

/** The error itself, then its causes and the parts of an `AggregateError`, each of them once. */
export function listCauses(thrown: unknown, max: number): unknown[] {
  const found = new Set([thrown]);
  try {
    for (const error of found) {
      if (found.size >= max) break;
      if (!isRecord(error)) continue;
      const { cause, errors } = error;
      if (cause !== undefined) found.add(cause);
      if (Array.isArray(errors)) for (const part of errors.slice(0, max)) found.add(part);
    }
  } catch {
    // A getter has thrown, so there are no more to be found.
  }
  return [...found].slice(0, max);
}

/** One line, such as `fetch failed: connect ECONNREFUSED 127.0.0.1:25`. */
export function describeThrown(thrown: unknown): string {
  let text = '';
  for (const error of listCauses(thrown, CAUSES_SHOWN_MAX)) {
    const message = readMessage(error).slice(0, JOB_ERROR_LENGTH_MAX);
    if (!text.includes(message)) text += text === '' ? message : `: ${message}`;
  }
  return text.slice(0, JOB_ERROR_LENGTH_MAX).toWellFormed();
}

/** Each cause gets the same room, since the last one often explains the most. */
export function describeStack(thrown: unknown): string {
  const errors = listCauses(thrown, CAUSES_SHOWN_MAX);
  const room = Math.floor(JOB_STACK_LENGTH_MAX / errors.length) - 1;
  const texts = errors.map((error, at) => {
    const [title, ...frames] = readStack(error);
    let text = `${at === 0 ? '' : 'Caused by: '}${title.slice(0, room / 2)}`;
    for (const frame of frames) {
      if (text.length + frame.length >= room) break;
      text += `\n${frame}`;
    }
    return text;
  });
  return texts.join('\n').toWellFormed();
}

export function readMessage(thrown: unknown): string {
  try {
    if (typeof thrown !== 'object' || thrown === null) return String(thrown);
    const { name, message } = thrown as Record<string, unknown>;
    const text: unknown = 'message' in thrown ? message : JSON.stringify(thrown);
    return text === '' && typeof name === 'string' ? name : String(text);
  } catch {
    return UNREADABLE;
  }
}

function readStack(thrown: unknown): [title: string, ...frames: string[]] {
  try {
    if (!isRecord(thrown) || typeof thrown['stack'] !== 'string') return [readMessage(thrown)];
    const { name, code, message, stack } = thrown;
    const title = `${String(name)}${typeof code === 'string' ? ` [${code}]` : ''}: ${String(message)}`;
    // As V8 writes a frame, or as the other engines do.
    return [title, ...stack.split('\n').filter((line) => /^\s+at |:\d+:\d+$/.test(line))];
  } catch {
    return [UNREADABLE];
  }
}
