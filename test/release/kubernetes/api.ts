/** A client of the API server, with the parts of its objects that the tests read. */

import { Agent } from 'node:https';
import { createInterface } from 'node:readline';
import { got, type Got, type Method } from 'got';
import { STEP_MS_MAX } from '../../real/daemon.js';

export interface KubeObject {
  readonly metadata: {
    readonly name: string;
    readonly uid: string;
    readonly resourceVersion: string;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly data?: Readonly<Record<string, string>>;
}

export interface List {
  readonly metadata: {
    readonly resourceVersion: string;
    readonly continue?: string;
    readonly remainingItemCount?: number;
  };
  readonly items: readonly KubeObject[];
}

export interface WatchEvent {
  readonly type: 'ADDED' | 'MODIFIED' | 'DELETED' | 'BOOKMARK' | 'ERROR';
  readonly object: KubeObject & { readonly code?: number };
}

export type Query = Readonly<Record<string, string | number | boolean | undefined>>;

/** Encoding whole objects as JSON would be most of the work of a large list. */
const ONLY_METADATA = 'application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1';

export class ApiError extends Error {
  readonly status: number;

  constructor(request: string, status: number, body: string) {
    super(`${request}: ${status} ${body.slice(0, 1000)}`);
    this.status = status;
  }
}

export class Api {
  readonly #url: string;
  readonly #agent: Agent;
  readonly #got: Got;

  constructor(url: string, ca: Buffer, token: string) {
    this.#url = url;
    this.#agent = new Agent({ ca, keepAlive: true });
    this.#got = got.extend({
      agent: { https: this.#agent },
      headers: { authorization: `Bearer ${token}` },
      retry: { limit: 0 },
      throwHttpErrors: false,
      decompress: false,
    });
  }

  async text(path: string, options: { method?: Method; [option: string]: unknown } = {}): Promise<string> {
    const response = await this.#got(this.#url + path, { timeout: { request: STEP_MS_MAX }, ...options });
    if (response.ok) return response.body;
    throw new ApiError(`${options.method ?? 'GET'} ${path}`, response.statusCode, response.body);
  }

  async get(path: string): Promise<KubeObject> {
    return JSON.parse(await this.text(path)) as KubeObject;
  }

  async create(path: string, json: object): Promise<KubeObject> {
    return JSON.parse(await this.text(path, { method: 'POST', json })) as KubeObject;
  }

  async patch(path: string, json: object): Promise<void> {
    await this.text(path, {
      method: 'PATCH',
      json,
      headers: { 'content-type': 'application/merge-patch+json' },
    });
  }

  /** One page, with only the metadata of its objects. */
  async list(path: string, searchParams: Query = {}): Promise<List> {
    return JSON.parse(await this.text(path, { searchParams, headers: { accept: ONLY_METADATA } })) as List;
  }

  async count(path: string): Promise<number> {
    const { items, metadata } = await this.list(path, { limit: 1 });
    return items.length + (metadata.remainingItemCount ?? 0);
  }

  async *watch(path: string, query: Query): AsyncGenerator<WatchEvent, void> {
    const searchParams = { watch: true, timeoutSeconds: STEP_MS_MAX / 1000, ...query };
    const input = this.#got.stream(this.#url + path, { searchParams });
    try {
      for await (const line of createInterface({ input })) yield JSON.parse(line) as WatchEvent;
    } finally {
      input.destroy();
    }
  }

  /** Resumes as every client must: the API server ends the watch of one that lags behind. */
  async *watchFrom(path: string, from: string, query: Query): AsyncGenerator<WatchEvent, void> {
    const endMs = performance.now() + STEP_MS_MAX;
    for (let resourceVersion = from; performance.now() < endMs;) {
      for await (const event of this.watch(path, { ...query, resourceVersion })) {
        if (event.type === 'ERROR')
          throw new Error(`the watch of ${path} failed: ${JSON.stringify(event.object)}`);
        ({ resourceVersion } = event.object.metadata);
        yield event;
      }
    }
  }

  close(): void {
    this.#agent.destroy();
  }
}

export const namesOf = (objects: readonly KubeObject[]): string[] =>
  objects.map(({ metadata }) => metadata.name);
