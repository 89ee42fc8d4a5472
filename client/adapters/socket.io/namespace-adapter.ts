/**
 * The adapter of one namespace. It serves the sockets of its own server at the call, as the adapter
 * in memory does, and sends the same command to the other servers.
 */

import { Adapter, type BroadcastOptions, type Room } from 'socket.io-adapter';
import { TYPES, type Command, type Response, type Selection } from './messages.js';
import type { CommandHandler, ServerLink } from './server-link.js';

/** As in the adapters of Socket.IO itself. */
const REQUEST_TIMEOUT_MS = 5000;

/** The part of a namespace of Socket.IO that is used here. */
export interface SocketNamespace {
  readonly name: string;
  readonly server: { readonly _opts?: { readonly connectionStateRecovery?: unknown } };
  use(middleware: (socket: unknown, next: () => void) => void): unknown;
  _onServerSideEmit(packet: unknown[]): void;
}

interface LocalSocket {
  readonly id: string;
  readonly handshake: object;
  readonly rooms: ReadonlySet<Room>;
  readonly data: unknown;
}

type Respond = (response: Response) => void;

export class NamespaceAdapter extends Adapter {
  readonly #namespace: SocketNamespace;
  readonly #link: ServerLink;
  readonly #handler: CommandHandler = (command, respond) => this.#execute(command, respond);
  /** How many other servers the last `broadcastWithAck` waits for, until Socket.IO has asked. */
  #asked: Promise<number> | number | undefined;

  constructor(namespace: SocketNamespace, link: ServerLink) {
    super(namespace);
    this.#namespace = namespace;
    this.#link = link;
    link.addNamespace(namespace.name, this.#handler);
    // Socket.IO does not wait for `init`. An earlier socket would miss broadcasts and requests.
    namespace.use((_socket, next) => void link.started.then(next));
  }

  override init(): Promise<void> {
    return this.#link.started;
  }

  override close(): Promise<void> {
    return this.#link.removeNamespace(this.#namespace.name, this.#handler);
  }

  override async serverCount(): Promise<number> {
    const others = this.#asked ?? this.#link.countOthers();
    this.#asked = undefined;
    return 1 + (await others);
  }

  override broadcast(packet: unknown, options: BroadcastOptions): void {
    this.#send(options, { type: TYPES.broadcast, data: { opts: toSelection(options), packet } });
    super.broadcast(packet, options);
  }

  override addSockets(options: BroadcastOptions, rooms: Room[]): void {
    this.#send(options, { type: TYPES.join, data: { opts: toSelection(options), rooms } });
    super.addSockets(options, rooms);
  }

  override delSockets(options: BroadcastOptions, rooms: Room[]): void {
    this.#send(options, { type: TYPES.leave, data: { opts: toSelection(options), rooms } });
    super.delSockets(options, rooms);
  }

  override disconnectSockets(options: BroadcastOptions, close: boolean): void {
    this.#send(options, { type: TYPES.disconnect, data: { opts: toSelection(options), close } });
    super.disconnectSockets(options, close);
  }

  /** Socket.IO calls `serverCount` next, and waits for that many counts of clients. */
  override broadcastWithAck(
    packet: unknown,
    options: BroadcastOptions,
    onClientCount: (count: number) => void,
    onAck: (value: unknown) => void,
  ): void {
    const { name } = this.#namespace;
    const onResponse = (response: Response): void => {
      if (response.type === TYPES.clientAck) onAck(response.data.packet);
      else onClientCount(response.type === TYPES.clientCount ? response.data.clientCount : 0);
    };
    const command = { type: TYPES.broadcast, data: { opts: toSelection(options), packet } };
    const handlers = { timeoutMs: options.flags?.timeout ?? 0, onResponse };
    const asked = isLocal(options) ? 0 : this.#link.request(name, command, handlers);
    super.broadcastWithAck(packet, options, onClientCount, onAck);
    this.#asked = asked;
  }

  override async fetchSockets(options: BroadcastOptions): Promise<unknown[]> {
    const local: Promise<unknown[]> = super.fetchSockets(options);
    if (isLocal(options)) return local;
    const command = { type: TYPES.fetchSockets, data: { opts: toSelection(options) } };
    const remote: (readonly unknown[])[] = [];
    await new Promise<void>((resolve, reject) => {
      void this.#link.request(this.#namespace.name, command, {
        timeoutMs: options.flags?.timeout || REQUEST_TIMEOUT_MS,
        onResponse: (response) => response.type === TYPES.sockets && remote.push(response.data.sockets),
        onEnd: (error) => (error ? reject(error) : resolve()),
      });
    });
    return [await local, ...remote].flat();
  }

  /** The rooms of all servers. The adapter for Redis has this method beyond those of `Adapter`. */
  async allRooms(): Promise<Set<Room>> {
    const sockets = await this.fetchSockets({ rooms: new Set() });
    return new Set((sockets as { rooms: Iterable<Room> }[]).flatMap(({ rooms }) => [...rooms]));
  }

  override serverSideEmit(packet: unknown[]): void {
    const { name } = this.#namespace;
    const callback = packet.at(-1);
    if (!isCallback(callback)) {
      this.#link.send(name, { type: TYPES.serverEvent, data: { packet } });
      return;
    }
    const command = { type: TYPES.serverEvent, data: { packet: packet.slice(0, -1) } };
    const values: unknown[] = [];
    void this.#link.request(name, command, {
      timeoutMs: REQUEST_TIMEOUT_MS,
      onResponse: (response) => response.type === TYPES.serverAck && values.push(response.data.packet),
      // So that an error of the callback does not reach the link.
      onEnd: (error) => queueMicrotask(() => callback(error ?? null, values)),
    });
  }

  #send(options: BroadcastOptions, command: Command): void {
    if (!isLocal(options)) this.#link.send(this.#namespace.name, command);
  }

  #execute(command: Command, respond: Respond | undefined): void {
    const { type, data } = command;
    if (type === TYPES.serverEvent) this.#emitServerEvent(data.packet, respond);
    else if (type === TYPES.broadcast) this.#broadcastLocally(data.packet, toOptions(data.opts), respond);
    else if (type === TYPES.fetchSockets) void this.#describeSockets(toOptions(data.opts)).then(respond);
    else if (type === TYPES.disconnect) super.disconnectSockets(toOptions(data.opts), data.close);
    else if (type === TYPES.join) super.addSockets(toOptions(data.opts), data.rooms);
    else super.delSockets(toOptions(data.opts), data.rooms);
  }

  #broadcastLocally(packet: unknown, options: BroadcastOptions, respond: Respond | undefined): void {
    if (respond === undefined) super.broadcast(packet, options);
    else
      super.broadcastWithAck(
        packet,
        options,
        (clientCount) => respond({ type: TYPES.clientCount, data: { clientCount } }),
        (value: unknown) => respond({ type: TYPES.clientAck, data: { packet: value } }),
      );
  }

  async #describeSockets(options: BroadcastOptions): Promise<Response> {
    const sockets = (await super.fetchSockets(options)) as LocalSocket[];
    return { type: TYPES.sockets, data: { sockets: sockets.map(describeSocket) } };
  }

  #emitServerEvent(event: unknown[], respond: Respond | undefined): void {
    let hasResponded = false;
    const acknowledge = (packet: unknown): void => {
      if (!hasResponded) respond?.({ type: TYPES.serverAck, data: { packet } });
      hasResponded = true;
    };
    this.#namespace._onServerSideEmit(respond === undefined ? event : [...event, acknowledge]);
  }
}

const isLocal = ({ flags }: BroadcastOptions): boolean => flags?.local === true;

const isCallback = (value: unknown): value is (error: Error | null, values: unknown[]) => void =>
  typeof value === 'function';

function toSelection({ rooms, except, flags }: BroadcastOptions): Selection {
  return { rooms: [...rooms], except: [...(except ?? [])], flags };
}

function toOptions({ rooms, except, flags = {} }: Selection): BroadcastOptions {
  return { rooms: new Set(rooms), except: new Set(except), flags };
}

function describeSocket({ id, handshake, rooms, data }: LocalSocket): object {
  // express-session puts its store there, which has no JSON.
  return { id, handshake: { ...handshake, sessionStore: undefined }, rooms: [...rooms], data };
}
