/**
 * Moves new connections to another address of a host name after a failure. One name often lists
 * every node of a cluster. Node.js uses the first address that accepts a connection, and the
 * machine of a frozen node still accepts them.
 *
 * Only the lookup changes, so certificates are still checked against the name. The whole process
 * shares these records, so that the clients in a process discover a failure only once.
 */

import dns, { type LookupAddress } from 'node:dns';
import type { Agent } from 'node:http';
import type { LookupFunction, Socket } from 'node:net';

/** How many addresses are remembered; the oldest is dropped. */
const ADDRESSES_MAX = 1024;

/** How long a failed address is avoided. The pause doubles with each repeated failure. */
const PAUSE_MS = 5_000;
const PAUSE_MS_MAX = 60_000;

interface AddressState {
  /** The pause after the last failure; 0 after a response. */
  pauseMs: number;
  pausedUntilMs: number;
  /** The value of `failures` at the address's last failure. */
  failure: number;
  responses: number;
}

/** Only addresses that have an alternative, so other endpoints cost nothing. */
const states = new Map<string, AddressState>();
let failures = 0;

/** The value of `failures` when each agent's idle connections were last checked. */
const checkedAgents = new WeakMap<Agent, number>();

/** Resolves a name like Node.js, but leaves out addresses that have just failed. */
export const lookUpHealthyFirst = createLookup(0);

/** For a second request while the first one, on the best address, is still unanswered. */
export const lookUpSecondBest = createLookup(1);

function createLookup(skipped: number): LookupFunction {
  return (hostname, options, done) =>
    dns.lookup(hostname, { ...options, all: true }, (error, found) => {
      const addresses = error ? [] : sortAddresses(found, skipped);
      const [first] = addresses;
      if (options.all === true || first === undefined) done(error, addresses);
      else done(null, first.address, first.family);
    });
}

/**
 * An IPv4 and an IPv6 address usually belong to the same machine, as with `localhost`, so addresses
 * only replace others of their family. A failed address can't just come last: Node.js gives all but
 * the last address 250 ms to connect, so a distant client would always end up there.
 */
function sortAddresses(found: readonly LookupAddress[], skipped: number): LookupAddress[] {
  return [...new Set(found.map(({ family }) => family))].flatMap((family) => {
    const addresses = found.filter((one) => one.family === family);
    if (addresses.some(({ address }) => address !== addresses[0]?.address))
      for (const { address } of addresses) remember(address);
    addresses.sort((a, b) => readLastFailure(a.address) - readLastFailure(b.address));
    const usable = addresses.filter(({ address }, at) => at <= skipped || !isPaused(address));
    return [...usable.slice(skipped), ...usable.slice(0, skipped)];
  });
}

function isPaused(address = ''): boolean {
  return (states.get(address)?.pausedUntilMs ?? 0) > performance.now();
}

/** Larger for a later failure; 0 if the address isn't paused. */
function readLastFailure(address: string): number {
  return isPaused(address) ? (states.get(address)?.failure ?? 0) : 0;
}

function remember(address: string): void {
  if (states.has(address)) return;
  states.set(address, { pauseMs: 0, pausedUntilMs: 0, failure: 0, responses: 0 });
  const [oldest] = states.keys();
  if (states.size > ADDRESSES_MAX && oldest !== undefined) states.delete(oldest);
}

/** How many of a name's addresses are worth trying in turn; 1 if the name can't be resolved. */
export function countAddresses(hostname: string): Promise<number> {
  return new Promise((resolve) => {
    dns.lookup(hostname, { all: true }, (error, found) => {
      const alike = error ? [] : found.filter(({ family }) => family === found[0]?.family);
      resolve(Math.max(1, new Set(alike.map(({ address }) => address)).size));
    });
  });
}

/** Call this before each request, which would otherwise reuse a connection to a failed address. */
export function closeFailedConnections(agent: Agent): void {
  if (failures === 0 || checkedAgents.get(agent) === failures) return;
  checkedAgents.set(agent, failures);
  for (const socket of Object.values(agent.freeSockets).flat())
    if (isPaused(socket?.remoteAddress)) socket?.destroy();
}

/** Records how the address of one request has performed. */
export class AddressReport {
  #state: AddressState | undefined;
  #responsesBefore = 0;

  onSocket(socket: Socket): void {
    if (socket.connecting) {
      // If the connection fails, it has no remote address.
      socket.once('lookup', (_error, address) => this.#use(address));
      socket.once('connect', () => this.#use(socket.remoteAddress));
    } else if (states.size > 0) this.#use(socket.remoteAddress);
  }

  /** A node that is cut off from the others or is stopping responds with 503. */
  onResponse(status: number | undefined): void {
    const state = this.#state;
    if (state === undefined) return;
    state.responses += 1;
    state.pauseMs = 0;
    state.pausedUntilMs = 0;
    if (status === 503) this.onFailure(false);
  }

  /** @param isCancelled the caller gave up, which counts only if the address was silent */
  onFailure(isCancelled: boolean): void {
    const state = this.#state;
    if (state === undefined || (isCancelled && state.responses > this.#responsesBefore)) return;
    failures += 1;
    state.failure = failures;
    const nowMs = performance.now();
    if (state.pausedUntilMs <= nowMs) state.pauseMs = Math.min(2 * state.pauseMs || PAUSE_MS, PAUSE_MS_MAX);
    state.pausedUntilMs = nowMs + state.pauseMs;
  }

  #use(address = ''): void {
    this.#state = states.get(address);
    this.#responsesBefore = this.#state?.responses ?? 0;
  }
}
