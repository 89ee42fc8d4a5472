/** What a program has seen. Each small fact has a label, so that a race hides no other fact. */

import { isRecord } from '../../../../client/json.js';

/** Only the types of these fields are noted, since their values follow from the timing. */
const TIMED_FIELD = /revision$|At$|Ms$|^(cursor|lease|token|stack|worker|until)$/i;

export class Observations {
  readonly #values = new Map<string, unknown>();

  /** A release may add fields, so each field of an object is a fact of its own. */
  note(label: string, value: unknown): void {
    if (Array.isArray(value) && value.some(isRecord)) {
      this.#values.set(`${label}.length`, value.length);
      for (const [at, item] of value.entries()) this.note(`${label}[${at}]`, item);
    } else if (isRecord(value) && Object.keys(value).length > 0) {
      for (const [name, field] of Object.entries(value))
        this.note(`${label}.${name}`, TIMED_FIELD.test(name) ? typeof field : field);
    } else this.#values.set(label, value);
  }

  /** Notes the result or the error of a call, and resolves with the result. */
  async call<T>(label: string, call: () => T | Promise<T>): Promise<T | undefined> {
    try {
      const result = await call();
      this.note(`${label} gives`, result);
      return result;
    } catch (error) {
      this.note(`${label} throws`, describeError(error));
      return undefined;
    }
  }

  /** Returns a list that is one fact, with all that is added until the program ends. */
  list(label: string): unknown[] {
    const items: unknown[] = [];
    this.#values.set(label, items);
    return items;
  }

  toFacts(): Map<string, string> {
    return new Map(
      [...this.#values].map(([label, value]) => [
        label,
        value === undefined ? 'undefined' : JSON.stringify(value),
      ]),
    );
  }
}

/** Without the message, which may improve. */
export function describeError(error: unknown): string {
  const { name, code, field, outcome, retryable } = isRecord(error) ? error : { name: typeof error };
  return JSON.stringify({ name, code, field, outcome, retryable }).replaceAll('"', '');
}
