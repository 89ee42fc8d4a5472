/** An adapter for Socket.IO: its servers reach each other by `publish` and `subscribe`. */

import { setTimeout as sleep } from 'node:timers/promises';
import {
  ClusterAdapterWithHeartbeat,
  type Adapter,
  type ClusterMessage,
  type ClusterResponse,
} from 'socket.io-adapter';
import type { KVClient } from '../client.js';
import { codecs, type Codec } from '../codec.js';
import { ClosedError, InvalidArgumentError, invalidArgument, messageOf } from '../errors.js';
import type { ChannelSubscription } from '../operations/channels.js';
import type { Duration } from '../options.js';
import { checkDuration, checkFunction, checkKnownOptions } from '../settings.js';
import { checkClient } from './check-client.js';

const HEARTBEAT_MS = 5000;
const RESUBSCRIBE_MS = 1000;

export interface SocketIoAdapterOptions {
  /** The prefix of its channels. Give each application one of its own. Default: `socket.io/`. */
  prefix?: string | undefined;
  /** How often a server shows that it is alive. After twice that, it is gone. Default: 5 s. */
  heartbeatMs?: Duration | undefined;
  /** Gets the errors by which messages may be lost. Default: a warning of the process. */
  onError?: ((error: unknown) => void) | undefined;
}

type Message = ClusterMessage | ClusterResponse;

interface Settings {
  readonly kv: KVClient<Message>;
  readonly heartbeatMs: number;
  readonly onError: (error: unknown) => void;
}

/** The part of a namespace of Socket.IO that is read here. */
interface SocketNamespace {
  readonly name: string;
  readonly server: { readonly _opts?: { readonly connectionStateRecovery?: unknown } };
}

/**
 * Creates the adapter for `new Server({ adapter })`.
 *
 * @throws {InvalidArgumentError} an option is invalid; `field` names it.
 */
export function createAdapter<V>(kv: KVClient<V>, options: SocketIoAdapterOptions = {}): typeof Adapter {
  checkClient(kv);
  checkKnownOptions(options, ['prefix', 'heartbeatMs', 'onError'], '');
  const { prefix = 'socket.io/', onError = warn } = options;
  checkFunction('onError', onError);
  const heartbeatMs = checkDuration('heartbeatMs', options.heartbeatMs, HEARTBEAT_MS);
  const settings = { kv: kv.namespace(prefix, { codec }), heartbeatMs, onError };
  return class extends ChannelAdapter {
    constructor(namespace: SocketNamespace) {
      if (namespace.server._opts?.connectionStateRecovery !== undefined)
        throw invalidArgument(
          'connectionStateRecovery',
          'the adapter of quorumkv has no connectionStateRecovery; remove that option',
        );
      super(namespace, settings);
    }
  };
}

function warn(error: unknown): void {
  process.emitWarning(`Socket.IO may have lost a message between its servers: ${messageOf(error)}`);
}

class ChannelAdapter extends ClusterAdapterWithHeartbeat {
  readonly #settings: Settings;
  readonly #channel: string;
  readonly #closed = new AbortController();
  #lastPublished: Promise<unknown> = Promise.resolve();

  constructor(namespace: SocketNamespace, settings: Settings) {
    super(namespace, { heartbeatInterval: settings.heartbeatMs, heartbeatTimeout: 2 * settings.heartbeatMs });
    this.#settings = settings;
    this.#channel = `all${namespace.name}`;
  }

  override init(): void {
    void this.#listen();
  }

  /** Socket.IO awaits it, so the others learn of the close before the client is closed too. */
  // oxlint-disable-next-line typescript/no-misused-promises -- `Adapter.close` may return a promise
  override async close(): Promise<void> {
    if (!this.#closed.signal.aborted) super.close();
    this.#closed.abort();
    await this.#lastPublished;
  }

  protected override doPublish(message: ClusterMessage): Promise<string> {
    return this.#publish(this.#channel, message);
  }

  protected override async doPublishResponse(requester: string, response: ClusterResponse): Promise<void> {
    await this.#publish(`to/${requester}`, response);
  }

  async #publish(channel: string, message: Message): Promise<string> {
    const published = this.#settings.kv.publish(channel, message);
    // Socket.IO itself drops the error.
    this.#lastPublished = published.catch((error: unknown) => this.#report(error));
    return (await published).revision;
  }

  /** Subscribes again if the cluster was down at the start, or its history has lost a message. */
  async #listen(): Promise<void> {
    const { kv, onError } = this.#settings;
    const { signal } = this.#closed;
    while (!signal.aborted) {
      const subscriptions: ChannelSubscription<Message>[] = [];
      try {
        for (const channel of [this.#channel, `to/${this.uid}`])
          subscriptions.push(await kv.subscribe(channel, { signal, onDecodeError: onError }));
        signal.throwIfAborted();
        // Only now can it hear the answers to its greeting.
        super.init();
        await Promise.all(subscriptions.map((subscription) => this.#deliver(subscription)));
      } catch (error) {
        this.#report(error);
        if (error instanceof ClosedError || error instanceof InvalidArgumentError) return;
      } finally {
        await Promise.all(subscriptions.map((subscription) => subscription.close()));
      }
      await sleep(RESUBSCRIBE_MS, undefined, { ref: false });
    }
  }

  async #deliver(subscription: ChannelSubscription<Message>): Promise<void> {
    for await (const { value, revision } of subscription) {
      try {
        // It takes responses too.
        this.onMessage(value as ClusterMessage, revision);
      } catch (error) {
        this.#report(error);
      }
    }
  }

  #report(error: unknown): void {
    if (!this.#closed.signal.aborted) this.#settings.onError(error);
  }
}

/** Bytes become `BYTES` and their length. Text that could be taken for that gets `TEXT`. */
const [MARK, BYTES, TEXT] = ['\0', '\0b', '\0t'];

/**
 * A line of JSON, as Socket.IO sends it to browsers, so that `toJSON` hides the same fields
 * everywhere. Its bytes follow as they are, so that the 1 MB that a browser may send fit a value.
 */
const codec: Codec<Message> = {
  encode(message) {
    const attachments: Uint8Array[] = [];
    const json = JSON.stringify(message, function (this: Record<string, unknown>, name, value: unknown) {
      // `value` is what `toJSON` has made of a `Buffer`.
      const given = this[name];
      const view = given instanceof ArrayBuffer ? new Uint8Array(given) : given;
      if (!ArrayBuffer.isView(view))
        return typeof value === 'string' && value.startsWith(MARK) ? TEXT + value : value;
      attachments.push(new Uint8Array(view.buffer, view.byteOffset, view.byteLength));
      return BYTES + String(view.byteLength);
    });
    return attachments.length === 0 ? `${json}\n` : Buffer.concat([Buffer.from(`${json}\n`), ...attachments]);
  },
  decode(bytes) {
    let at = bytes.indexOf(0x0a) + 1;
    return JSON.parse(codecs.string.decode(bytes.subarray(0, at)), (_, value: unknown) => {
      if (typeof value !== 'string' || !value.startsWith(MARK)) return value;
      if (value.startsWith(TEXT)) return value.slice(TEXT.length);
      return Buffer.from(bytes.subarray(at, (at += Number(value.slice(BYTES.length)))));
    }) as Message;
  },
};
