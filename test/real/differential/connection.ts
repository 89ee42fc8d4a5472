/** Calls the etcd API of one server through gRPC's own client. */

import {
  Client,
  type ClientDuplexStream,
  Metadata,
  type ServiceError,
  credentials,
  status,
} from '@grpc/grpc-js';
import { decode, encode } from '../../../api/etcd/codec.js';
import { METHOD_TYPES, type MethodType } from '../../../api/etcd/methods.js';
import type { Fields } from './step.js';

export const TIMEOUT_MS = 30_000;

export type Stream = ClientDuplexStream<Fields, Fields>;

const METHODS = new Map(METHOD_TYPES.map((method) => [method.name.replace(/^\w+\./, ''), method]));

/** @param name such as `KV/Put` */
export function findMethod(name: string): MethodType {
  const method = METHODS.get(name);
  if (method === undefined) throw new Error(`there is no method ${name}`);
  return method;
}

export class Connection {
  readonly #client: Client;

  constructor(address: string) {
    const options = { 'grpc.enable_channelz': 0, 'grpc.enable_retries': 0, 'grpc.enable_http_proxy': 0 };
    this.#client = new Client(address, credentials.createInsecure(), options);
  }

  /** Resolves with the first response, or with `{ error }`. */
  call(name: string, request: Fields, token?: string): Promise<Fields> {
    const stream = this.open(name, token);
    return new Promise((resolve) => {
      const timer = setTimeout(() => answer({ error: 'no answer' }), TIMEOUT_MS);
      const answer = (response: Fields): void => {
        clearTimeout(timer);
        resolve(response);
        if (findMethod(name).isStream) stream.cancel();
      };
      stream.on('data', answer).on('error', (error: ServiceError) => answer(describeFailure(error)));
      stream.end(request);
    });
  }

  /** On the wire, a unary call is a stream of one message each way. */
  open(name: string, token?: string): Stream {
    const { name: path, request, response } = findMethod(name);
    const metadata = new Metadata();
    if (token !== undefined) metadata.set('token', token);
    return this.#client.makeBidiStreamRequest(
      `/${path}`,
      (message: Fields) => Buffer.from(encode(request, message)),
      (bytes) => decode(response, bytes) as Fields,
      metadata,
    );
  }

  close(): void {
    this.#client.close();
  }
}

export function describeFailure({ code, details }: ServiceError): Fields {
  return { error: `${status[code]} ${details}` };
}
