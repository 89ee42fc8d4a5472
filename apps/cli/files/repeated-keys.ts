/** Finds the keys that a file has more than once, within bounded memory. */

/** Later keys are compared with the remembered ones, but not with each other. */
export const REMEMBERED_KEYS_MAX = 100_000;
export const REMEMBERED_CHARACTERS_MAX = 8_000_000;

export class RepeatedKeys {
  readonly #linesByKey = new Map<string, number>();
  #characters = 0;
  #repeats = 0;
  #first: { readonly key: string; readonly line: number; readonly earlierLine: number } | undefined;

  add(key: string, line: number): void {
    const earlierLine = this.#linesByKey.get(key);
    if (earlierLine !== undefined) {
      this.#repeats += 1;
      this.#first ??= { key, line, earlierLine };
    } else if (this.#linesByKey.size < REMEMBERED_KEYS_MAX && this.#characters < REMEMBERED_CHARACTERS_MAX) {
      this.#linesByKey.set(key, line);
      this.#characters += key.length;
    }
  }

  /** One warning for the whole file; undefined if no repeat was found. */
  describe(fileName: string): string | undefined {
    if (this.#first === undefined) return undefined;
    const { key, line, earlierLine } = this.#first;
    const total = this.#repeats > 1 ? `, and at least ${this.#repeats} entries repeat a key` : '';
    return (
      `${fileName}:${line}: the key ${JSON.stringify(key)} is also on line ` +
      `${earlierLine}${total}; the last entry wins`
    );
  }
}
