/** Stores for `express-session` and `@fastify/session`. */

import type { KVClient } from '../client.js';
import { codecs } from '../codec.js';
import { invalidArgument } from '../errors.js';
import type { Duration } from '../options.js';
import { checkKnownOptions, checkTtl } from '../settings.js';
import { checkClient, openNamespace } from './check-client.js';
import { type StoredSession, WebSessions } from './web-sessions.js';

const PREFIX_DEFAULT = 'sessions/';
const TTL_MS_DEFAULT = 24 * 3_600_000;

export interface SessionStoreOptions {
  /** The prefix of all keys. Default: `sessions/`. */
  prefix?: string | undefined;
  /** How long an unused session is kept if its cookie has no expiry. Default: one day. */
  ttlMs?: Duration | undefined;
}

export type { StoredSession };

/** Called with a `KVError` on failure, or with null and the result on success. */
export type SessionCallback<T = void> = (error: unknown, result?: T) => void;

/** The methods that `express-session` and `@fastify/session` call. */
export interface SessionStore {
  /** Reads a session; null if there is none. */
  get<Session>(id: string, callback: SessionCallback<Session | null>): void;
  /** Stores a session until its cookie expires. Does nothing if the session has been destroyed. */
  set(id: string, session: StoredSession, callback?: SessionCallback): void;
  /** Updates a session's cookie. Skips the write if only the expiry changed, and only slightly. */
  touch(id: string, session: StoredSession, callback?: SessionCallback): void;
  /** Ends a session. Its id can't be used again for an hour. */
  destroy(id: string, callback?: SessionCallback): void;
  /** Reads all sessions, keyed by id. */
  all<Session>(callback: SessionCallback<Record<string, Session>>): void;
  /** Counts the sessions. */
  length(callback: SessionCallback<number>): void;
  /** Destroys all sessions. */
  clear(callback?: SessionCallback): void;
}

/** A session store with the extra method that `@fastify/session` 11.2 and later require. */
export interface FastifySessionStore extends SessionStore {
  /** Replaces a session that exists and has this generation. Otherwise fails with `ENOENT`. */
  compareAndSet(id: string, generation: string, session: StoredSession, callback: SessionCallback): void;
}

/**
 * Creates a store for `express-session`: `session({ store: expressSessionStore(kv, session) })`.
 *
 * @param session the `express-session` module, whose `Store` class every store must extend.
 */
export function expressSessionStore<V, Store extends object>(
  kv: KVClient<V>,
  session: { readonly Store: abstract new () => Store },
  options: SessionStoreOptions = {},
): Store & SessionStore {
  const Base: unknown = (session as Partial<typeof session> | undefined)?.Store;
  if (typeof Base !== 'function')
    throw invalidArgument('session', 'session must be the express-session module');
  return Object.assign(new (Base as new () => Store)(), createStore(openSessions(kv, options, true)));
}

/** Creates a store for `@fastify/session`. */
export function fastifySessionStore<V>(
  kv: KVClient<V>,
  options: SessionStoreOptions = {},
): FastifySessionStore {
  const sessions = openSessions(kv, options, false);
  return {
    ...createStore(sessions),
    compareAndSet: (id, generation, session, callback) =>
      report(callback, async () => {
        const ifSameGeneration = ({ __fastifySessionMetadata: metadata }: FastifySession) =>
          (metadata?.generation ?? id) === generation ? session : undefined;
        if (await sessions.replace(id, ifSameGeneration)) return;
        throw Object.assign(new Error('the session has ended, or was regenerated'), { code: 'ENOENT' });
      }),
  };
}

interface FastifySession extends StoredSession {
  readonly __fastifySessionMetadata?: { readonly generation?: string };
}

function openSessions<V>(kv: KVClient<V>, options: SessionStoreOptions, isTouched: boolean): WebSessions {
  checkClient(kv);
  checkKnownOptions(options, ['prefix', 'ttlMs'], '');
  const keys = openNamespace(kv, options.prefix ?? PREFIX_DEFAULT, { codec: codecs.json() });
  return new WebSessions(keys, checkTtl('ttlMs', options.ttlMs) ?? TTL_MS_DEFAULT, isTouched);
}

function createStore(sessions: WebSessions): SessionStore {
  return {
    get: <Session>(id: string, callback: SessionCallback<Session | null>) =>
      report(callback, () => sessions.get(id) as Promise<Session | null>),
    set: (id, session, callback) => report(callback, () => sessions.set(id, session)),
    touch: (id, session, callback) => report(callback, () => sessions.touch(id, session)),
    destroy: (id, callback) => report(callback, () => sessions.destroy([id])),
    all: <Session>(callback: SessionCallback<Record<string, Session>>) =>
      report(callback, () => sessions.all() as Promise<Record<string, Session>>),
    length: (callback) => report(callback, () => sessions.count()),
    clear: (callback) => report(callback, () => sessions.clear()),
  };
}

/** Calls back once, even if the callback throws. */
function report<T>(callback: SessionCallback<T> | undefined, work: () => Promise<T>): void {
  void work().then(
    (result) => callback?.(null, result),
    (error: unknown) => callback?.(error),
  );
}
