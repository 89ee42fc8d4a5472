/**
 * Exports of other stores call their fields `key` and `value` too, but have base64 in them. Their
 * further fields give them away. Such an entry is decoded or refused, and never stored as text.
 */

import { isUtf8 } from 'node:buffer';
import { keyFromBytes } from '../../../api/byte-keys.js';

export type Fields = Readonly<Record<string, unknown>>;

/** A field or column that an import does not know. `normalized` is its name in any spelling. */
export interface UnknownField {
  readonly name: string;
  readonly normalized: string;
  readonly value: unknown;
}

interface Origin {
  readonly store: 'Consul' | 'etcd';
  /** The name of the field that shows it. */
  readonly marker: string;
}

/** `consul kv export` and Consul's API write `flags`; etcd and etcdctl write `mod_revision`. */
const MARKERS = new Map<string, Origin['store']>([
  ['flags', 'Consul'],
  ['modrevision', 'etcd'],
]);

/** Padded standard base64 (RFC 4648 §4). `Buffer.from` would ignore invalid characters. */
export function isBase64(text: unknown): text is string {
  // A pattern that repeats a group of four overflows the stack on a large value.
  return typeof text === 'string' && text.length % 4 === 0 && /^[A-Za-z0-9+/]*={0,2}$/.test(text);
}

/** Any word of four letters is base64, but few have padding, or decode to readable text. */
function looksEncoded(text: unknown): boolean {
  if (text === '' || !isBase64(text)) return false;
  if (text.endsWith('=')) return true;
  const bytes = Buffer.from(text, 'base64');
  return isUtf8(bytes) && !/[^\P{Cc}\s]/u.test(bytes.toString());
}

/** Finds text values that look like base64, for one warning at the end of an import. */
export class EncodedValues {
  #count = 0;
  #firstLine = Infinity;

  add(value: unknown, line: number): void {
    if (typeof value !== 'string' || !looksEncoded(value)) return;
    // Some words of four letters decode to printable text, but few decode to another word.
    if (value.length === 4 && !value.endsWith('=') && !/^\w+$/.test(atob(value))) return;
    this.#count += 1;
    this.#firstLine = Math.min(this.#firstLine, line);
  }

  /** The warning quotes no value, since it may be a secret. */
  describe(file: string): string | undefined {
    if (this.#count === 0) return undefined;
    const others = this.#count > 1 ? ` (and ${this.#count - 1} more)` : '';
    return `${file}:${this.#firstLine}: this value${others} looks like base64, but was stored as text; to decode it, rename "value" to "valueBase64" and import the file again`;
  }
}

/** The store that has written an entry, if it is a known one. Throws for another encoded value. */
export function findOrigin(fields: Fields, unknown: readonly UnknownField[]): Origin | undefined {
  let origin: Origin | undefined;
  for (const { name, normalized, value } of unknown) {
    const isScalar = typeof value === 'string' || typeof value === 'number' || value === true;
    const text = isScalar ? String(value).trim() : '';
    const isEncoded =
      (/type|format|enc|codec/.test(normalized) && /^(base64|b64)/i.test(text)) ||
      (/^(is)?(binary|encoded)$/.test(normalized) && /^(true|yes|1)$/i.test(text));
    if (isEncoded && fields['value'] !== undefined)
      throw new Error(`${JSON.stringify(name)} says that the value is encoded: put base64 in "valueBase64"`);
    const store = MARKERS.get(normalized);
    if (store === undefined) continue;
    const encoded = store === 'etcd' ? 'key' : 'value';
    if (/^\d+$/.test(text)) origin = { store, marker: name };
    // A plain file may have such a field too, so neither decoding nor storing the text is safe.
    else if (looksEncoded(fields[encoded]))
      throw new Error(
        `${JSON.stringify(name)} is not a number, but exports from ${store} have such a field, ` +
          `and "${encoded}" looks like base64; set it to 0 if this is such an export, or remove ` +
          'it if the file is plain text',
      );
  }
  return origin;
}

/** The fields of an entry in JSON, as `kv export` would have written them. */
export function decodeFields(fields: Fields, { store, marker }: Origin): Fields {
  const decoded = (name: string, text: unknown): string => {
    if (isBase64(text)) return text;
    throw new Error(
      `the field ${JSON.stringify(marker)} marks an export from ${store}, but "${name}" is not ` +
        'base64; if the file is plain text, remove that field',
    );
  };
  const key =
    store === 'etcd' ? keyFromBytes(Buffer.from(decoded('key', fields['key']), 'base64')) : fields['key'];
  // Both stores leave out an empty value.
  const { value = '', ...rest } = fields;
  return 'valueBase64' in fields
    ? { ...fields, key }
    : { ...rest, key, valueBase64: decoded('value', value) };
}

/** No store writes tables itself, so a script may or may not have decoded the cells. */
export function refuseEncodedRow({ key, value }: Fields, { store, marker }: Origin): void {
  const encoded = store === 'etcd' ? key : value;
  if (encoded === '' || !isBase64(encoded)) return;
  const remedy = store === 'etcd' ? 'import it as JSON' : 'rename the column "value" to "valueBase64"';
  throw new Error(
    `the column ${JSON.stringify(marker)} marks an export from ${store}, which uses base64: ` +
      `${remedy}, or remove that column if the cells are plain text`,
  );
}
