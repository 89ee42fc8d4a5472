/** What servers send each other. Types below 100 are those of Socket.IO's cluster adapter. */

import type { BroadcastFlags, Room } from 'socket.io-adapter';

export const TYPES = {
  broadcast: 3,
  join: 4,
  leave: 5,
  disconnect: 6,
  fetchSockets: 7,
  sockets: 8,
  serverEvent: 9,
  serverAck: 10,
  clientCount: 11,
  clientAck: 12,
  /** The response of a server that does not have the namespace of a request. */
  noNamespace: 100,
  /** One part of a message that is too large for a value. */
  part: 101,
} as const;

type Of<Name extends keyof typeof TYPES, Data> = { readonly type: (typeof TYPES)[Name]; readonly data: Data };

/** The sockets that a command is for. */
export interface Selection {
  readonly rooms: readonly Room[];
  readonly except: readonly Room[];
  readonly flags?: BroadcastFlags | undefined;
}

/** Goes to all servers. A command with a `requestId` is a request, and each of them responds. */
export type Command = (
  | Of<'broadcast', { readonly opts: Selection; readonly packet: unknown }>
  | Of<'join' | 'leave', { readonly opts: Selection; readonly rooms: Room[] }>
  | Of<'disconnect', { readonly opts: Selection; readonly close: boolean }>
  | Of<'fetchSockets', { readonly opts: Selection }>
  | Of<'serverEvent', { readonly packet: unknown[] }>
) & { readonly data: { readonly requestId?: string } };

export type Response =
  | Of<'sockets', { readonly sockets: readonly unknown[] }>
  | Of<'serverAck' | 'clientAck', { readonly packet: unknown }>
  | Of<'clientCount', { readonly clientCount: number }>
  | Of<'noNamespace', object>;

export type Part = Of<
  'part',
  { readonly id: string; readonly index: number; readonly count: number; readonly bytes: Uint8Array }
>;

/** Which request a response answers. The ids of requests are unique only within their server. */
interface Address {
  readonly requestId: string;
  /** The id of that server. */
  readonly to: string;
}

export type Body = Command | (Response & { readonly data: Address });

export interface Envelope {
  /** The id of the sender. */
  readonly uid: string;
  /** The name of the namespace. */
  readonly nsp: string;
}

export type Message = Envelope & Body;
