/**
 * Preloaded into a process, in place of the network of a pod. `POD_NETWORK` maps the addresses of
 * pods to local ones, `POD_ADDRESS` is that of this pod; other names are unknown.
 */

import { Server, Socket } from 'node:net';

interface Address {
  readonly host?: string;
  readonly port: number | string;
}

const network = JSON.parse(process.env['POD_NETWORK'] ?? '{}') as Record<string, Address | undefined>;
const [ownHost] = (process.env['POD_ADDRESS'] ?? '').split(':');

function localAddress({ host = ownHost, port }: Address): Address {
  const local = network[`${host}:${port}`];
  if (local === undefined) throw new Error(`no pod has the address ${host}:${port}`);
  return local;
}

function mapAddress(prototype: object, name: 'listen' | 'connect'): void {
  const original = Reflect.get(prototype, name) as (...args: unknown[]) => unknown;
  Reflect.set(prototype, name, function (this: unknown, ...args: unknown[]) {
    // `net.connect` passes its arguments on as one array.
    const [options, ...rest] = args.flat() as [Address, ...unknown[]];
    return original.call(this, { ...options, ...localAddress(options) }, ...rest);
  });
}

mapAddress(Server.prototype, 'listen');
mapAddress(Socket.prototype, 'connect');
