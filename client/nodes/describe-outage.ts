/**
 * Explains a failed call by what the client knows about every node, not only the last one tried.
 */

import { type Failure, isCertificateFailure, isClusterDown } from '../transport/failure.js';
import type { NodePool, NodeReport } from './pool.js';

const LOOPBACK_HOST = /(?<=\/\/)(127\.0\.0\.1|\[::1\])(?![\w.])/g;

/**
 * Returns the failure with a fuller message: the cause, then one entry for each other member. Its
 * code and outcome stay the same.
 *
 * @param needsMajority whether a node that is up could have failed the call for lack of a majority
 */
export function describeOutage(failure: Failure, pool: NodePool, needsMajority: boolean): Failure {
  const nodes = mergeAliases(pool.report());
  if (!isClusterDown(failure) || nodes.length < 2 || nodes.every((node) => node.failure === undefined))
    return failure;
  // Report a bad certificate first: it needs a person, whereas a node that is down may come back.
  const certificate = nodes.find((node) => node.isEndpoint && isCertificateFailure(node.failure))?.failure;
  const isFromNode = failure.requestId !== undefined;
  const first = isFromNode ? failure : (certificate ?? failure);
  // If the call's deadline cut its last attempt short, that node's connection error says more.
  const isCovered = (node: NodeReport): boolean =>
    [first, failure].some(
      ({ message, cause }) =>
        mentions(message, node.origin) && (cause !== undefined || node.failure?.cause === undefined),
    );
  const entries = nodes.filter((node) => !isCovered(node)).map(describeNode);
  const messages = new Set([first.message, failure.message, ...entries]);
  const summary =
    needsMajority && certificate === undefined && suggestsLostMajority(nodes)
      ? 'a majority of the nodes is unreachable: '
      : '';
  return { ...failure, message: summary + [...messages].join('; '), cause: first.cause };
}

/** Whether the message covers this failure. A connection error may appear under an alias. */
export function isReported(failure: Failure, message: string): boolean {
  const shorten = (text: string): string =>
    normalizeLoopback(text).replaceAll(/(connect E[A-Z]+) [^\s;,]+/g, '$1');
  return shorten(message).includes(shorten(failure.message));
}

/** A member is often known twice: as the endpoint `localhost:8080`, and as `127.0.0.1:8080`. */
function mergeAliases(nodes: readonly NodeReport[]): NodeReport[] {
  const members = new Map<string, NodeReport>();
  for (const node of nodes) {
    const name = normalizeLoopback(node.origin);
    const known = members.get(name) ?? node;
    const hasResponded = known.hasResponded || node.hasResponded;
    members.set(name, { ...known, hasResponded, failure: known.failure ?? node.failure });
  }
  return [...members.values()];
}

function normalizeLoopback(text: string): string {
  return text.replaceAll(LOOPBACK_HOST, 'localhost');
}

function mentions(message: string, origin: string): boolean {
  const words = normalizeLoopback(message).split(/[:;,)]*(?:\s|$)/);
  return words.includes(normalizeLoopback(origin));
}

function describeNode({ origin, failure, hasResponded }: NodeReport): string {
  return failure?.message ?? `${origin} ${hasResponded ? 'answered its last request' : 'was not tried'}`;
}

/**
 * Whether most nodes are down, but not all. If all are, a wrong address or network is as likely.
 */
function suggestsLostMajority(nodes: readonly NodeReport[]): boolean {
  // Discovered addresses may be aliases of the endpoints, or unreachable from here by design.
  const counted = nodes.filter(({ isEndpoint, hasResponded }) => isEndpoint || hasResponded);
  const down = counted.filter(({ failure }) => failure !== undefined && failure.silentOrigin === undefined);
  return down.length > counted.length / 2 && down.length < counted.length;
}
