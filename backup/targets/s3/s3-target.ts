/** A bucket of S3, or of a server with its API, as a target. */

import { buffer } from 'node:stream/consumers';
import type { ListOptions, StoredObject, StreamedContent, Target, TargetCall } from '../target.js';
import type { S3Address } from './address.js';
import { findElements, readText } from './messages.js';
import { S3Requests, refusalOf, type RequestLimits } from './requests.js';

export interface S3Limits extends RequestLimits {
  /** The names in one page of a listing. */
  readonly pageSize: number;
}

const LIMITS: S3Limits = { idleMs: 30_000, retryDelaysMs: [100, 400, 1600], pageSize: 1000 };
/** The limits of S3. Parts are as small as it allows, since hashing one blocks the event loop. */
const PART_BYTES_MIN = 5 * 1024 * 1024;
const PARTS_MAX = 10_000;
const CONCURRENT_DELETES = 8;
const ABORT_MS_MAX = 5000;
const PRECONDITION_FAILED = 412;
const NOT_IMPLEMENTED = 501;
const XML_NAMESPACE = 'http://s3.amazonaws.com/doc/2006-03-01/';

export function calculatePartBytes(objectBytes: number): number {
  return Math.max(PART_BYTES_MIN, Math.ceil(objectBytes / PARTS_MAX));
}

export class S3Target implements Target {
  readonly location: string;
  readonly canBeUnmounted = false;
  readonly mayKeepVersions = true;
  readonly #bucket: string;
  readonly #prefix: string;
  readonly #pageSize: number;
  readonly #requests: S3Requests;

  constructor(address: S3Address, limits = LIMITS) {
    this.location = address.location;
    this.#bucket = address.bucket;
    this.#prefix = address.prefix;
    this.#pageSize = limits.pageSize;
    this.#requests = new S3Requests(address, limits);
  }

  /** A bucket is never created: its owner decides on its region, rights and retention. */
  prepare(): Promise<void> {
    return Promise.resolve();
  }

  async put(name: string, content: Buffer | StreamedContent, { signal }: TargetCall = {}): Promise<void> {
    const key = this.#prefix + name;
    const [bytes, chunks] = Buffer.isBuffer(content)
      ? [content.length, [content]]
      : [content.bytes, content.chunks];
    const parts = inParts(chunks, calculatePartBytes(bytes));
    if (bytes <= PART_BYTES_MIN) {
      await this.#requests.send({ method: 'PUT', key, body: await buffer(parts) }, signal);
      return;
    }
    await this.#putInParts(key, parts, signal).catch(async (error: unknown) => {
      // If the response to a completed upload was lost, MinIO answers the retry with this error.
      const mayBeStored = refusalOf(error)?.code === 'NoSuchUpload';
      if (!mayBeStored || (await this.#find(name, { signal }))?.bytes !== bytes) throw error;
    });
  }

  async putIfAbsent(name: string, body: Buffer, call: TargetCall = {}): Promise<void> {
    // Not every server supports conditional writes, and some ignore the condition.
    if ((await this.#find(name, call)) !== undefined) return;
    const headers = { 'If-None-Match': '*' };
    try {
      await this.#requests.send({ method: 'PUT', key: this.#prefix + name, headers, body }, call.signal);
    } catch (error) {
      const { status, code } = refusalOf(error) ?? {};
      // Alibaba's OSS sends that code with the status 400.
      if (status === NOT_IMPLEMENTED || code === 'NotImplemented') await this.put(name, body, call);
      else if (status !== PRECONDITION_FAILED) throw error;
    }
  }

  async get(name: string, { signal }: TargetCall = {}): Promise<AsyncIterable<Buffer> | undefined> {
    const key = this.#prefix + name;
    const first = await this.#requests.download(key, 0, signal).catch(ignoreMissing);
    return first && this.#read(key, first, signal);
  }

  async *list(folder: string, { after, signal, progress }: ListOptions = {}): AsyncGenerator<StoredObject> {
    const common = { 'list-type': '2', prefix: this.#prefix + folder, 'max-keys': String(this.#pageSize) };
    let from: Record<string, string> = after === undefined ? {} : { 'start-after': this.#prefix + after };
    for (;;) {
      const query = { ...common, ...from };
      const { root } = await this.#requests.send(
        { method: 'GET', query, result: 'ListBucketResult' },
        signal,
      );
      progress?.();
      for (const object of findElements(root, 'Contents')) {
        const key = readText(object, 'Key');
        // Some servers list folders as objects.
        if (key.endsWith('/')) continue;
        yield { name: key.slice(this.#prefix.length), bytes: Number(readText(object, 'Size')) };
      }
      if (readText(root, 'IsTruncated') !== 'true') return;
      const token = readText(root, 'NextContinuationToken');
      if (token === '' || token === from['continuation-token'])
        throw this.#requests.describe(new Error('the server did not return the next page of the listing'));
      from = { 'continuation-token': token };
    }
  }

  /** The server makes the copy, so nothing is transferred. */
  async move(from: string, to: string, call: TargetCall = {}): Promise<void> {
    const source = `/${this.#bucket}/${this.#prefix}${from}`.split('/').map(encodeURIComponent).join('/');
    const headers = { 'X-Amz-Copy-Source': source, 'Content-Length': '0' };
    const copy = { method: 'PUT', key: this.#prefix + to, headers, result: 'CopyObjectResult' } as const;
    await this.#requests.send(copy, call.signal);
    await this.delete([from], call);
  }

  /** One request for each object, since not every server can delete several at once. */
  async delete(names: readonly string[], { signal }: TargetCall = {}): Promise<void> {
    const remove = (name: string): Promise<unknown> =>
      this.#requests.send({ method: 'DELETE', key: this.#prefix + name }, signal).catch(ignoreMissing);
    for (let at = 0; at < names.length; at += CONCURRENT_DELETES)
      await Promise.all(names.slice(at, at + CONCURRENT_DELETES).map(remove));
  }

  close(): void {
    this.#requests.close();
  }

  async #find(name: string, call: TargetCall): Promise<StoredObject | undefined> {
    for await (const object of this.list(name, call)) if (object.name === name) return object;
    return undefined;
  }

  /** Resumes the download if the connection breaks. */
  async *#read(
    key: string,
    first: AsyncIterable<Buffer>,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<Buffer> {
    let offset = 0;
    let attempt = 0;
    for (let body = first; ; body = await this.#requests.download(key, offset, signal)) {
      try {
        for await (const chunk of body) {
          offset += chunk.length;
          attempt = 0;
          yield chunk;
        }
        return;
      } catch (error) {
        await this.#requests.pauseOrThrow(error, attempt, signal);
        attempt += 1;
      }
    }
  }

  /** Holds one part in memory. */
  async #putInParts(key: string, parts: AsyncIterable<Buffer>, signal: AbortSignal | undefined) {
    const requests = this.#requests;
    const { root } = await requests.send(
      { method: 'POST', key, query: { uploads: '' }, result: 'InitiateMultipartUploadResult' },
      signal,
    );
    const upload = { key, query: { uploadId: readText(root, 'UploadId') } };
    try {
      const tags: string[] = [];
      for await (const body of parts) {
        const query = { partNumber: String(tags.length + 1), ...upload.query };
        tags.push((await requests.send({ method: 'PUT', key, query, body }, signal)).headers.etag ?? '');
      }
      await requests.send(
        { ...upload, method: 'POST', body: encodePartList(tags), result: 'CompleteMultipartUploadResult' },
        signal,
      );
    } catch (error) {
      // Aborts the upload, since its hidden parts would be billed forever. A cancelled caller
      // doesn't wait for that.
      const aborted = requests
        .send({ ...upload, method: 'DELETE' }, AbortSignal.timeout(ABORT_MS_MAX))
        .catch(() => undefined);
      if (signal?.aborted !== true) await aborted;
      throw error;
    }
  }
}

function ignoreMissing(error: unknown): undefined {
  if (refusalOf(error)?.code !== 'NoSuchKey') throw error;
  return undefined;
}

/** @param tags the ETag of each part */
function encodePartList(tags: readonly string[]): Buffer {
  const parts = tags.map((tag, at) => {
    const escaped = tag.replace(/[&<>]/g, (char) => `&#${char.charCodeAt(0)};`);
    return `<Part><PartNumber>${at + 1}</PartNumber><ETag>${escaped}</ETag></Part>`;
  });
  return Buffer.from(
    `<CompleteMultipartUpload xmlns="${XML_NAMESPACE}">${parts.join('')}</CompleteMultipartUpload>`,
  );
}

/** All parts but the last have exactly this size, which some servers demand. */
async function* inParts(
  chunks: Iterable<Buffer> | AsyncIterable<Buffer>,
  partBytes: number,
): AsyncGenerator<Buffer> {
  let pending: Buffer[] = [];
  let bytes = 0;
  for await (let chunk of chunks) {
    while (bytes + chunk.length >= partBytes) {
      yield Buffer.concat([...pending, chunk], partBytes);
      chunk = chunk.subarray(partBytes - bytes);
      pending = [];
      bytes = 0;
    }
    pending.push(chunk);
    bytes += chunk.length;
  }
  if (bytes > 0) yield Buffer.concat(pending);
}
