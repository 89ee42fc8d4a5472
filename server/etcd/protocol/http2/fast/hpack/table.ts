/** The static and the dynamic table of HPACK (RFC 7541 §2.3). */

import { FIELD_OVERHEAD_BYTES } from '../../http2.js';
import { compressionError } from './huffman.js';

export type Field = readonly [name: string, value: string];

/** Appendix A: a name, and its value if it has one. The first has the index 1. */
export const STATIC_TABLE: readonly Field[] = [
  ...[':authority', ':method GET', ':method POST', ':path /', ':path /index.html'],
  ...[':scheme http', ':scheme https', ':status 200', ':status 204', ':status 206'],
  ...[':status 304', ':status 400', ':status 404', ':status 500', 'accept-charset'],
  ...['accept-encoding gzip, deflate', 'accept-language', 'accept-ranges', 'accept'],
  ...['access-control-allow-origin', 'age', 'allow', 'authorization', 'cache-control'],
  ...['content-disposition', 'content-encoding', 'content-language', 'content-length'],
  ...['content-location', 'content-range', 'content-type', 'cookie', 'date', 'etag'],
  ...['expect', 'expires', 'from', 'host', 'if-match', 'if-modified-since', 'if-none-match'],
  ...['if-range', 'if-unmodified-since', 'last-modified', 'link', 'location', 'max-forwards'],
  ...['proxy-authenticate', 'proxy-authorization', 'range', 'referer', 'refresh'],
  ...['retry-after', 'server', 'set-cookie', 'strict-transport-security', 'transfer-encoding'],
  ...['user-agent', 'vary', 'via', 'www-authenticate'],
].map((entry) => {
  const [name = '', ...words] = entry.split(' ');
  return [name, words.join(' ')];
});

/** The default of HEADER_TABLE_SIZE, which this server keeps. */
export const TABLE_BYTES_MAX = 4096;

/** §4.1. */
export function measureField([name, value]: Field): number {
  return name.length + value.length + FIELD_OVERHEAD_BYTES;
}

export class Table {
  /** The dynamic table, the newest first. */
  readonly #fields: Field[] = [];
  #bytes = 0;
  #bytesMax = TABLE_BYTES_MAX;

  get(index: number): Field {
    const { length } = STATIC_TABLE;
    const field = index <= length ? STATIC_TABLE[index - 1] : this.#fields[index - length - 1];
    if (field === undefined) throw compressionError(`the table has no index ${index}`);
    return field;
  }

  /** A field that is larger than the table empties it (§4.4). */
  add(field: Field): void {
    this.#fields.unshift(field);
    this.#bytes += measureField(field);
    this.#evict();
  }

  resize(bytesMax: number): void {
    if (bytesMax > TABLE_BYTES_MAX)
      throw compressionError(`the table size must not exceed ${TABLE_BYTES_MAX} bytes`);
    this.#bytesMax = bytesMax;
    this.#evict();
  }

  #evict(): void {
    for (let oldest; this.#bytes > this.#bytesMax && (oldest = this.#fields.pop()) !== undefined;)
      this.#bytes -= measureField(oldest);
  }
}
