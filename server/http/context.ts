/** What the middleware and the routes see of a request and its answer. */

import type { IncomingHttpHeaders, IncomingMessage } from 'node:http';
import type { ParameterizedContext } from 'koa';
import type { PathMatch } from '../../api/operations/match.js';
import type { Permit } from '../access/permit.js';
import type { Principal } from '../access/principal.js';
import type { Charge } from '../common/memory-budget.js';
import type { ClientService } from '../service/service.js';
import type { Target } from './target.js';
import type { InTurn } from './turns.js';

export interface RequestState {
  requestId: string;
  target: Target;
  /** The operations of its path; undefined if there are none. */
  match?: PathMatch | undefined;
  /** The applied index that the answer reflects; undefined: the current one. */
  revision: number | undefined;
  /** The store, restricted to what this client may do. */
  service: ClientService;
  /** The client, if it had to authenticate. */
  principal?: Principal | undefined;
  /** For a route that acts through another request's `service`. */
  permit?: Pick<Permit, 'confirm' | 'end' | 'principal'> | undefined;
  /** Whether the client has closed its connection. */
  isGone?: () => boolean;
  /**
   * Replaces `inTurn`, so that tenants take turns. A simulated node brings its own, since nothing
   * there may depend on the real clock.
   */
  inTurn?: InTurn;
}

export type Context = ParameterizedContext<RequestState> & {
  /** The routes beside the table of operations that match this path, with any method. */
  readonly matched?: readonly { readonly methods: readonly string[] }[];
};

/** Stands in for an `IncomingMessage` whose body has already been read. */
export interface BufferedRequest {
  readonly method: string;
  readonly url: string;
  /** By lower-case name. */
  readonly headers: IncomingHttpHeaders;
  readonly socket: { readonly remoteAddress?: string | undefined; readonly destroyed?: boolean };
  readonly body: Buffer;
  /** Its memory, in the account of its connection. */
  readonly charge?: Charge | undefined;
}

/**
 * The part of Koa's context that the middleware and most routes use. The fast path
 * implements it as well.
 */
export interface Exchange {
  readonly req: IncomingMessage | BufferedRequest;
  /** `http` or `https`. */
  readonly protocol: string;
  readonly state: RequestState;
  status: number;
  /** A string, a Buffer or an array of Buffers; with Koa, also a stream. */
  body: unknown;
  /** Sets a header of the answer. */
  set(name: string, value: string): void;
  remove(name: string): void;
}
