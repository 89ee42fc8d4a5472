/** What the parsers of settings return. No message may quote a value, which may be a secret. */

/** A number as it was written, such as 1.10 or 0755. */
export class Digits {
  readonly text: string;

  constructor(text: string) {
    this.text = text;
  }
}

export type Setting = string | boolean | null | Digits | Setting[] | Map<string, Setting>;

/** Reports a line that is valid, but may not mean what its author thinks. */
export type WarnOfLine = (line: number, reason: string) => void;

/** Returns null for a text without content. Throws a `LineError` for a broken line. */
export type SettingsParser = (text: string, warn: WarnOfLine) => Setting;

/** RFC 8259, section 6. */
const JSON_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?(e[+-]?\d+)?$/i;

/** A number in a spelling that JSON lacks, such as 0755, keeps its digits as a string. */
export function encodeJson(value: Setting): string {
  if (value instanceof Digits) return JSON_NUMBER.test(value.text) ? value.text : JSON.stringify(value.text);
  if (Array.isArray(value)) return `[${value.map(encodeJson).join(',')}]`;
  if (!(value instanceof Map)) return JSON.stringify(value);
  return `{${[...value].map(([name, item]) => `${JSON.stringify(name)}:${encodeJson(item)}`).join(',')}}`;
}

export function encodeRaw(value: Setting): string {
  if (value instanceof Digits) return value.text;
  return typeof value === 'string' ? value : encodeJson(value);
}
