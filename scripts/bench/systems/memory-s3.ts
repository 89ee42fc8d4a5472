/**
 * The requests of S3 that backups use, on a loopback address and in memory. It stands in for what
 * SeaweedFS is not: a distant server, a versioned bucket, a server with the quirks of another.
 * It does not check signatures.
 */

import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import http from 'node:http';
import https from 'node:https';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { setTimeout as delay } from 'node:timers/promises';
import { LOOPBACK_HOST } from '../../launcher/loopback.js';

export interface S3Reply {
  readonly status: number;
  readonly body?: string | Buffer;
}

export function s3Error(status: number, code: string): S3Reply {
  return { status, body: `<Error><Code>${code}</Code><Message>Refused.</Message></Error>` };
}

/** Has one bucket, named `bucket`. */
export class MemoryS3 {
  /** Null is a delete marker, which takes its place in a page of a listing. */
  readonly objects = new Map<string, Buffer | null>();
  /** The delete markers that listings have passed. */
  listedMarkers = 0;
  /** Before each answer. */
  delayMs = 0;
  /** May answer in place of the server, or change its answer. Undefined breaks the connection. */
  intercept = (_request: http.IncomingMessage, serve: () => S3Reply): S3Reply | undefined => serve();
  readonly #server: http.Server;
  readonly #root: string;
  readonly #uploads = new Map<string, Buffer[]>();

  /** @param root the path of the endpoint */
  static async start({
    root = '',
    tls,
  }: { root?: string; tls?: https.ServerOptions } = {}): Promise<MemoryS3> {
    const s3 = new MemoryS3(tls ? https.createServer(tls) : http.createServer(), root);
    await once(s3.#server.listen(0, LOOPBACK_HOST), 'listening');
    return s3;
  }

  private constructor(server: http.Server, root: string) {
    this.#server = server;
    this.#root = root;
    server.on('request', (request, response) => {
      this.#answer(request, response).catch(() => response.destroy());
    });
  }

  get endpoint(): string {
    const scheme = this.#server instanceof https.Server ? 'https' : 'http';
    return `${scheme}://${LOOPBACK_HOST}:${(this.#server.address() as AddressInfo).port}${this.#root}`;
  }

  stop(): void {
    this.#server.close().closeAllConnections();
  }

  async #answer(request: http.IncomingMessage, response: http.ServerResponse): Promise<void> {
    const body = await buffer(request);
    if (this.delayMs > 0) await delay(this.delayMs);
    const reply = this.intercept(request, () => this.#serve(request, body));
    if (reply === undefined) response.destroy();
    else response.writeHead(reply.status).end(reply.body);
  }

  #serve({ method, url = '', headers }: http.IncomingMessage, body: Buffer): S3Reply {
    const { pathname, searchParams: query } = new URL(url, 'http://s3');
    const bucket = `${this.#root}/bucket`;
    if (!`${pathname}/`.startsWith(`${bucket}/`)) return s3Error(404, 'NoSuchBucket');
    const key = decodeURIComponent(pathname.slice(bucket.length + 1));
    if (key === '') return this.#list(query);
    if (query.has('uploads') || query.has('uploadId')) return this.#upload(key, method, query, body);
    const stored = this.objects.get(key);
    if (method === 'GET') return stored ? { status: 200, body: stored } : s3Error(404, 'NoSuchKey');
    if (stored && headers['if-none-match'] === '*') return s3Error(412, 'PreconditionFailed');
    const source = headers['x-amz-copy-source']?.toString().replace('/bucket/', '');
    const content = source === undefined ? body : this.objects.get(decodeURIComponent(source));
    if (!content) return s3Error(404, 'NoSuchKey');
    this.objects.set(key, method === 'PUT' ? content : null);
    return { status: 200, body: source === undefined ? '' : '<CopyObjectResult/>' };
  }

  #list(query: URLSearchParams): S3Reply {
    const prefix = query.get('prefix') ?? '';
    const after = query.get('continuation-token') ?? query.get('start-after') ?? '';
    const keys = [...this.objects.keys()].filter((key) => key.startsWith(prefix) && key > after).sort();
    const page = keys.slice(0, Number(query.get('max-keys')));
    const contents = page.flatMap((key) => {
      const bytes = this.objects.get(key)?.length;
      return bytes === undefined ? [] : `<Contents><Key>${key}</Key><Size>${bytes}</Size></Contents>`;
    });
    this.listedMarkers += page.length - contents.length;
    const next = `<IsTruncated>true</IsTruncated><NextContinuationToken>${page.at(-1) ?? ''}</NextContinuationToken>`;
    const rest = page.length < keys.length ? next : '';
    return { status: 200, body: `<ListBucketResult>${contents.join('')}${rest}</ListBucketResult>` };
  }

  #upload(key: string, method: string | undefined, query: URLSearchParams, body: Buffer): S3Reply {
    const id = query.get('uploadId') ?? randomUUID();
    if (query.has('uploads')) {
      this.#uploads.set(id, []);
      const result = 'InitiateMultipartUploadResult';
      return { status: 200, body: `<${result}><UploadId>${id}</UploadId></${result}>` };
    }
    const parts = this.#uploads.get(id);
    if (parts === undefined) return s3Error(404, 'NoSuchUpload');
    if (method === 'PUT') parts[Number(query.get('partNumber')) - 1] = body;
    else this.#uploads.delete(id);
    if (method !== 'POST') return { status: 200 };
    this.objects.set(key, Buffer.concat(parts));
    return { status: 200, body: '<CompleteMultipartUploadResult/>' };
  }
}
