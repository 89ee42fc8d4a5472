/** Signs requests to S3 (Signature Version 4), and reads the XML of its answers. */

import { createHash } from 'node:crypto';
import type { IncomingHttpHeaders, IncomingMessage, RequestOptions } from 'node:http';
import { XmlElement, parseXml } from '@rgrove/parse-xml';
import aws4 from 'aws4';
import type { S3Address } from './address.js';
import type { Credentials } from './credentials.js';

export interface S3Request {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  /** The object's full key. Absent for a request to the bucket itself. */
  readonly key?: string;
  readonly query?: Readonly<Record<string, string>>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Buffer;
  /** The root element that the answer must have. */
  readonly result?: string;
}

export interface S3Answer {
  readonly headers: IncomingHttpHeaders;
  /** Undefined if the body is not XML. */
  readonly root: XmlElement | undefined;
}

/** S3 has refused a request. */
export class S3Error extends Error {
  override readonly name = 'S3Error';
  readonly status: number;
  /** Such as `NoSuchKey`; empty if the answer has none. */
  readonly code: string;
  constructor(status: number, root: XmlElement | undefined) {
    const [code, text] = [readText(root, 'Code'), readText(root, 'Message')];
    super([code, text || `the server returned ${status}`].filter(Boolean).join(': '));
    this.status = status;
    this.code = code;
  }
}

/** Exceeds a listing of 1,000 fully escaped names of 1,024 bytes each. */
const ANSWER_BYTES_MAX = 8 * 1024 * 1024;

export function signRequest(
  address: S3Address,
  request: S3Request,
  credentials: Credentials,
): RequestOptions {
  const { endpoint, bucket, region, pathStyle } = address;
  const { method, key, query, body } = request;
  const subdomain = pathStyle ? '' : `${bucket}.`;
  const folders = [...(pathStyle ? [bucket] : []), ...(key?.split('/') ?? [])];
  const path = endpoint.pathname.replace(/\/*$/, '/') + folders.map(encodeURIComponent).join('/');
  const search = query === undefined ? '' : `?${new URLSearchParams(query).toString()}`;
  const bodyHeaders = body && {
    'Content-Type': 'application/octet-stream',
    'Content-MD5': createHash('md5').update(body).digest('base64'),
    // With TLS and a signed MD5, a second hash of the body adds nothing.
    ...(endpoint.protocol === 'https:' && { 'X-Amz-Content-Sha256': 'UNSIGNED-PAYLOAD' }),
  };
  return aws4.sign(
    {
      service: 's3',
      region,
      method,
      hostname: subdomain + endpoint.hostname.replace(/^\[|\]$/g, ''),
      port: endpoint.port,
      path: path + search,
      headers: { Host: subdomain + endpoint.host, ...bodyHeaders, ...request.headers },
      ...(body && { body }),
    },
    credentials,
  );
}

/** @throws S3Error if the answer is an error, which S3 may also send with status 200 */
export async function readAnswer(response: IncomingMessage, result?: string): Promise<S3Answer> {
  const { statusCode = 0, headers } = response;
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    bytes += chunk.length;
    if (bytes > ANSWER_BYTES_MAX)
      throw new Error('the response is too long for an S3 response; check the endpoint');
    chunks.push(chunk);
  }
  const root = parseRoot(Buffer.concat(chunks).toString());
  if (statusCode >= 300 || root?.name === 'Error') throw new S3Error(statusCode, root);
  if (result !== undefined && root?.name !== result)
    throw new Error('the response is not an S3 response; check the endpoint');
  return { headers, root };
}

function parseRoot(text: string): XmlElement | undefined {
  try {
    // S3 sends spaces while it completes an upload.
    return parseXml(text.trim()).root ?? undefined;
  } catch {
    return undefined;
  }
}

export function findElements(parent: XmlElement | undefined, name: string): XmlElement[] {
  return (parent?.children ?? []).flatMap((child) =>
    child instanceof XmlElement && child.name === name ? [child] : [],
  );
}

/** Empty if there is no such element. */
export function readText(parent: XmlElement | undefined, name: string): string {
  return findElements(parent, name)[0]?.text ?? '';
}
