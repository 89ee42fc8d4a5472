/** Plays sequences on one server, and returns its answers in a form that can be compared. */

import type { Received } from '../../../api/etcd/messages.js';
import { Connection, findMethod } from './connection.js';
import { ROOT } from './sequence.js';
import { EVENTS, type Fields, type Step, format } from './step.js';
import { Translation } from './translation.js';
import { WatchStream } from './watch-stream.js';

const EVERY_KEY = { key: '\x00', range_end: '\x00' };
const MARKER = { key: 'marker' };

export class Player {
  readonly #connection: Connection;
  readonly #others: readonly Connection[];
  readonly #tokens = new Map<string, string>();
  #translation = new Translation();
  #watches: WatchStream | undefined;

  /** @param others the other nodes of its cluster */
  constructor(address: string, others: readonly string[]) {
    this.#connection = new Connection(address);
    this.#others = others.map((other) => new Connection(other));
  }

  /** Removes all that the last sequence has left, which is much faster than a new server. */
  async reset(): Promise<void> {
    this.#watches?.close();
    this.#watches = undefined;
    await this.#call({ method: 'Auth/Authenticate', request: ROOT });
    await this.#succeed('Auth/AuthDisable');
    const listed = async (method: string, field: string): Promise<readonly unknown[]> =>
      (await this.#succeed(method))[field] as unknown[];
    for (const name of await listed('Auth/UserList', 'users'))
      await this.#succeed('Auth/UserDelete', { name });
    for (const role of await listed('Auth/RoleList', 'roles'))
      await this.#succeed('Auth/RoleDelete', { role });
    for (const lease of await listed('Lease/LeaseLeases', 'leases'))
      await this.#succeed('Lease/LeaseRevoke', lease as Fields);
    await this.#succeed('KV/DeleteRange', EVERY_KEY);
    // The sequence starts with one revision that is compacted, and one that is not.
    this.#translation = new Translation();
    this.#translation.toAnswer('PutResponse', await this.#succeed('KV/Put', MARKER));
    await this.#succeed('KV/Compact', { revision: await this.#mark() });
  }

  async play(step: Step): Promise<Fields> {
    const { method, request, user } = step;
    if (method === EVENTS) return this.#events();
    if (method === 'Watch/Watch' && user === undefined) return this.#watch(request);
    if (method === 'Election/Observe') {
      // Without a leader, it would wait.
      const leader = await this.play({ ...step, method: 'Election/Leader' });
      if ('error' in leader) return leader;
    }
    const response = await this.#call(step);
    if (hasFailed(response)) return response;
    if (method === 'Lease/LeaseGrant' && request['ID'] === 0)
      this.#translation.addChosenLease(response['ID']);
    const comparable = method === 'Cluster/MemberList' ? this.#withFirstMember(response) : response;
    return this.#translation.toAnswer(findMethod(method).response, comparable);
  }

  /** etcd has one node here, so a list of all nodes is compared by its first. */
  #withFirstMember(response: Fields): Fields {
    const members = response['members'] as readonly Fields[];
    const first = members.filter(({ name }) => name === 'node1');
    return members.length === this.#others.length + 1 ? { ...response, members: first } : response;
  }

  close(): void {
    this.#watches?.close();
    for (const connection of [this.#connection, ...this.#others]) connection.close();
  }

  async #call({ method, request, user = '' }: Step): Promise<Fields> {
    const message = this.#translation.toRequest(findMethod(method).request, request);
    let response = await this.#connection.call(method, message, this.#tokens.get(user));
    // Only the leader takes this call, in etcd as well.
    for (const other of method === 'Maintenance/MoveLeader' ? this.#others : [])
      if (String(response['error']).endsWith('not leader'))
        response = await other.call(method, message, this.#tokens.get(user));
    if (hasFailed(response)) return response;
    if (method === 'Auth/Authenticate') this.#tokens.set(String(request['name']), String(response['token']));
    if (method === 'Auth/AuthDisable') this.#tokens.clear();
    return response;
  }

  async #succeed(method: string, request: Fields = {}): Promise<Fields> {
    const response = await this.#call({ method, request, user: ROOT.name });
    if (hasFailed(response)) throw new Error(`${method} failed: ${format(response)}`);
    return response;
  }

  /** Writes a key, and resolves with the revision. */
  async #mark(): Promise<number> {
    const response = await this.#succeed('KV/Put', MARKER);
    this.#translation.toAnswer('PutResponse', response);
    return (response as Received<'PutResponse'>).header!.revision;
  }

  async #watch(request: Fields): Promise<Fields> {
    const message = this.#translation.toRequest('WatchRequest', request);
    this.#watches ??= await WatchStream.open(this.#connection);
    if ('cancel_request' in request) return this.#byWatch(await this.#watches.cancel(message));
    const response = await this.#watches.create(message);
    return hasFailed(response) ? response : this.#translation.toAnswer('WatchResponse', response);
  }

  async #events(): Promise<Fields> {
    // etcd reports no progress to a watch until its first revision exists.
    const revision = await this.#mark();
    return this.#byWatch((await this.#watches?.receiveUpTo(revision)) ?? []);
  }

  /** How events are grouped into responses, and so their headers, is a matter of timing. */
  #byWatch(responses: readonly Received<'WatchResponse'>[]): Fields {
    const received: Record<string, unknown[]> = {};
    for (const response of responses) {
      const bare = { ...response, header: null, watch_id: 0, fragment: false };
      const { events = [], ...rest } = this.#translation.toAnswer('WatchResponse', bare);
      const items = [...(events as unknown[]), ...(Object.keys(rest).length === 0 ? [] : [rest])];
      if (items.length > 0) (received[`watch ${response.watch_id}`] ??= []).push(...items);
    }
    return received;
  }
}

/** A response has a header, even if it has a field `error` as well. */
function hasFailed(response: Fields): boolean {
  return !('header' in response);
}
