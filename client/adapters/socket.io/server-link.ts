/**
 * What one server of Socket.IO has in the cluster, however many namespaces it has:
 *
 * - a subscription to the channels `all/NAMESPACE`, which carry the commands of all servers;
 * - a subscription to the channel `to/ID`, which carries most responses to its own requests;
 * - a key with a lease, which shows that it is present, and a mirror of those keys.
 */

import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { KVClient } from '../../client.js';
import type { KVError } from '../../errors.js';
import type { ChannelSubscription } from '../../operations/channels.js';
import { TTL_MS_MIN } from '../../operations/renewer.js';
import type { Mirror } from '../../operations/watches/mirror-types.js';
import { linkedController } from '../../transport/signals.js';
import { encodeMessage, MessageDecoder } from './codec.js';
import { TYPES, type Body, type Command, type Envelope, type Message, type Response } from './messages.js';
import { Requests, type RequestHandlers } from './requests.js';

/** Beside the channels, so that the rights on those are enough. */
const PRESENCE = 'pubsub/servers/';
/** So the lease of a crashed server ends before a request to it times out, after 5 s. */
const HEARTBEAT_MS = 2000;
const RETRY_MS = 1000;

export interface LinkSettings {
  readonly kv: KVClient<Uint8Array>;
  readonly heartbeatMs: number | undefined;
  readonly onError: (error: unknown) => void;
}

/** Carries out a command of another server. `respond` is given if the command is a request. */
export type CommandHandler = (command: Command, respond?: (response: Response) => void) => void;

export class ServerLink {
  /**
   * Resolves when this server hears the others, and they can count it. It also resolves when the
   * first attempt fails, so that a server without a cluster serves its own sockets.
   */
  readonly started: Promise<void>;
  readonly #uid = randomUUID();
  readonly #settings: LinkSettings;
  readonly #leaseMs: number;
  readonly #namespaces = new Map<string, CommandHandler>();
  readonly #requests = new Requests();
  readonly #stop = new AbortController();
  readonly #publishing = new Set<Promise<unknown>>();
  readonly #running: Promise<void>;
  #closing: Promise<void> | undefined;
  #onStarted: (() => void) | undefined;
  /** The keys of the servers that are present. Undefined until it has connected once. */
  #present: Mirror<Uint8Array> | undefined;
  /** What the next message waits for: the start, and the listings of the requests before it. */
  #sendable: Promise<void>;

  constructor(settings: LinkSettings) {
    this.#settings = settings;
    this.#leaseMs = Math.max(TTL_MS_MIN, Math.ceil(2 * (settings.heartbeatMs ?? HEARTBEAT_MS)));
    this.started = new Promise((resolve) => (this.#onStarted = resolve));
    // Whoever hears of this server may ask for its sockets next.
    this.#sendable = this.started;
    this.#running = this.#repeat(this.#stop.signal, () => this.#connect()).finally(this.#onStarted);
  }

  get isClosed(): boolean {
    return this.#closing !== undefined;
  }

  addNamespace(nsp: string, handler: CommandHandler): void {
    this.#namespaces.set(nsp, handler);
  }

  /** The link closes with its last namespace. */
  async removeNamespace(nsp: string, handler: CommandHandler): Promise<void> {
    if (this.#namespaces.get(nsp) === handler) {
      this.#namespaces.delete(nsp);
      if (this.#namespaces.size === 0) this.#closing = this.#close();
    }
    await this.#closing;
  }

  /**
   * Socket.IO disconnects its sockets just before, and their listeners often ask who is left in a
   * room, and then tell the room. So it waits for requests, and for the messages that follow them.
   */
  async #close(): Promise<void> {
    await Promise.all([this.#requests.drain(), ...this.#publishing]);
    this.#stop.abort();
    await this.#running;
    await Promise.all(this.#publishing);
  }

  /** Counts the other servers by the mirror, so it needs no cluster. */
  async countOthers(): Promise<number> {
    await this.started;
    return this.#listOthers(this.#present?.keys() ?? []).length;
  }

  /** Sends a command to all other servers. Those of one namespace keep their order. */
  send(nsp: string, command: Command): void {
    this.#publish(`all${nsp}`, nsp, command);
  }

  /**
   * Resolves with the number of the servers that it waits for. If it can't find them, that number
   * is infinite, and the request times out.
   */
  async request(nsp: string, command: Command, handlers: RequestHandlers): Promise<number> {
    const requestId = this.#requests.add(handlers);
    let count = Infinity;
    const listed = this.#readOthers().then(
      (uids) => {
        count = uids.length;
        this.#requests.expect(requestId, uids);
      },
      () => undefined,
    );
    // A server subscribes before it is listed, so it hears what is published after the listing.
    this.#sendable = this.#sendable.then(() => listed);
    const request = { ...command, data: { requestId, ...command.data } } as Command;
    // A server that is alone needs no write to find its sockets.
    this.#publish(`all${nsp}`, nsp, request, () => count > 0 || command.type !== TYPES.fetchSockets);
    await listed;
    return count;
  }

  /** Asks the cluster, since a new server may have sockets before the mirror shows it. */
  async #readOthers(): Promise<string[]> {
    await this.started;
    // A server that was alone goes on without the cluster.
    if (this.#present?.isConnected === false && (await this.countOthers()) === 0) return [];
    const keys: string[] = [];
    const options = { prefix: PRESENCE, keysOnly: true, consistency: 'linearizable' } as const;
    for await (const { key } of this.#settings.kv.list(options)) keys.push(key);
    return this.#listOthers(keys);
  }

  #listOthers(keys: Iterable<string>): string[] {
    const uids = [...keys].map((key) => key.slice(PRESENCE.length));
    return uids.filter((uid) => uid !== this.#uid);
  }

  /** Encodes the message at once, since its caller may change the arguments afterwards. */
  #publish(channel: string, nsp: string, body: Body, isNeeded = () => true): void {
    const publish = async (): Promise<void> => {
      const values = encodeMessage({ uid: this.#uid, nsp, ...body });
      await this.#sendable;
      if (isNeeded()) await Promise.all(values.map((value) => this.#settings.kv.publish(channel, value)));
    };
    const published = publish()
      .catch((error: unknown) => this.#settings.onError(error))
      .finally(() => this.#publishing.delete(published));
    this.#publishing.add(published);
  }

  /** Ends with an error if the cluster is down at the start, or its history has lost a message. */
  async #connect(): Promise<void> {
    const { kv } = this.#settings;
    const connection = linkedController([this.#stop.signal]);
    const { signal } = connection;
    let staying: Promise<void> | undefined;
    try {
      const [commands, responses, present] = await Promise.all([
        kv.subscribe({ prefix: 'all/' }, { signal }),
        kv.subscribe(`to/${this.#uid}`, { signal }),
        kv.mirror(PRESENCE, { signal }),
      ]);
      present.onChange((changes) => {
        for (const { type, key } of changes)
          if (type === 'delete') this.#requests.forget(key.slice(PRESENCE.length));
      });
      this.#present = present;
      // The others count this server only now that it hears their requests.
      staying = this.#repeat(signal, () => this.#stayPresent(present, signal));
      await Promise.all([this.#read(commands), this.#read(responses)]);
    } finally {
      connection.abort();
      await staying;
    }
  }

  /** Resolves when the lease is lost, or the signal is aborted. */
  async #stayPresent(present: Mirror<Uint8Array>, signal: AbortSignal): Promise<void> {
    const key = PRESENCE + this.#uid;
    const lease = await this.#settings.kv.lease({ ttlMs: this.#leaseMs, signal });
    let outdated: AbortController | undefined;
    // The key may also be deleted while the lease lives, as by a `deletePrefix`.
    const stopListening = present.onChange(() => present.has(key) || outdated?.abort());
    try {
      while (!signal.aborted && lease.isAlive()) {
        outdated = linkedController([signal, lease.signal]);
        await lease.set(key, new Uint8Array(), { signal });
        this.#onStarted?.();
        if (!outdated.signal.aborted) await once(outdated.signal, 'abort');
      }
    } finally {
      stopListening();
      outdated?.abort();
      // The next lease takes the key over from a lost one, so that the key stays if it can.
      if (!lease.signal.aborted) await lease[Symbol.asyncDispose]();
    }
  }

  /** Runs the action again and again, with a pause after a failure. */
  async #repeat(signal: AbortSignal, action: () => Promise<void>): Promise<void> {
    while (!signal.aborted) {
      try {
        await action();
      } catch (error) {
        this.#onStarted?.();
        // Not by its class, since the client of an embedded node has another copy of the SDK.
        const { code } = error as Partial<KVError>;
        if (code === 'aborted' || code === 'closed') return;
        this.#settings.onError(error);
        if (code === 'invalid-argument') return;
        await sleep(RETRY_MS, undefined, { ref: false, signal }).catch(() => undefined);
      }
    }
  }

  async #read(subscription: ChannelSubscription<Uint8Array>): Promise<void> {
    const decoder = new MessageDecoder();
    for await (const { value } of subscription) {
      try {
        const message = decoder.decode(value);
        if (message !== undefined && message.uid !== this.#uid) this.#receive(message);
      } catch (error) {
        this.#settings.onError(error);
      }
    }
  }

  #receive(message: Message): void {
    if (isResponse(message)) {
      const { requestId, to } = message.data;
      if (to === this.#uid) this.#requests.receive(requestId, message.uid, message);
    } else if (COMMAND_TYPES.has(message.type)) this.#execute(message);
  }

  #execute(message: Envelope & Command): void {
    const { uid, nsp, data } = message;
    const handler = this.#namespaces.get(nsp);
    const { requestId } = data;
    if (requestId === undefined) {
      handler?.(message);
      return;
    }
    const respond = (response: Response): void => {
      // A listener may emit before it acknowledges, and only the same channel keeps that order.
      const channel = response.type === TYPES.serverAck ? `all${nsp}` : `to/${uid}`;
      this.#publish(channel, nsp, { ...response, data: { requestId, to: uid, ...response.data } } as Body);
    };
    if (handler !== undefined) handler(message, respond);
    else respond({ type: TYPES.noNamespace, data: {} });
  }
}

/** Other types are ignored, since a later release may add some. */
const COMMAND_TYPES: ReadonlySet<number> = new Set<Command['type']>([
  TYPES.broadcast,
  TYPES.join,
  TYPES.leave,
  TYPES.disconnect,
  TYPES.fetchSockets,
  TYPES.serverEvent,
]);

const RESPONSE_TYPES: ReadonlySet<number> = new Set<Response['type']>([
  TYPES.sockets,
  TYPES.serverAck,
  TYPES.clientCount,
  TYPES.clientAck,
  TYPES.noNamespace,
]);

function isResponse(message: Message): message is Extract<Message, { readonly type: Response['type'] }> {
  return RESPONSE_TYPES.has(message.type);
}
