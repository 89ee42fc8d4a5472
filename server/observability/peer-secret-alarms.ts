/**
 * Finds the nodes that missed a change of `auth.peerSecret`, while the others still accept them.
 */

import { createHmac } from 'node:crypto';
import type { Alarm } from '../../api/observability.js';
import { type CurrentCredentials, PREVIOUS_SECRET_MS } from '../common/credentials.js';

/** Until then, a script that reloads the nodes one by one still passes its health checks. */
const CRITICAL_AFTER_MS = 10 * 60_000;

/** Only other nodes get these facts, never clients. */
export interface PeerSecretFacts {
  readonly fingerprint: string;
  readonly graceLeftMs: number;
}

export function describePeerSecret({ peerSecret = '', graceLeftMs }: CurrentCredentials): PeerSecretFacts {
  const digest = createHmac('sha256', peerSecret).update('quorumkv fingerprint').digest('hex');
  return { fingerprint: digest.slice(0, 8), graceLeftMs };
}

/** The most recently loaded secret counts as the intended one, which also covers a rollback. */
export function* peerSecretAlarms(facts: {
  readonly nodes: readonly { readonly id: string; readonly peerSecret: PeerSecretFacts }[];
}): Generator<Omit<Alarm, 'id' | 'since'>, void> {
  const nodes = facts.nodes.map(({ id, peerSecret }) => ({ id, ...peerSecret }));
  const reloaded = nodes.filter((node) => node.graceLeftMs > 0).sort((a, b) => a.graceLeftMs - b.graceLeftMs);
  const latest = reloaded.at(-1);
  const first = reloaded.find(({ fingerprint }) => fingerprint === latest?.fingerprint);
  if (first === undefined) return;
  for (const { id } of nodes.filter(({ fingerprint }) => fingerprint !== first.fingerprint))
    yield {
      type: 'peer-secret-differs',
      level: PREVIOUS_SECRET_MS - first.graceLeftMs > CRITICAL_AFTER_MS ? 'critical' : 'warning',
      node: id,
      message: `${id} does not have the new auth.peerSecret of ${first.id}. They will lose contact in ${Math.ceil(first.graceLeftMs / 60_000)} min, or when ${first.id} restarts.`,
      remedy: `Set the same secret on ${id} and send it SIGHUP, or restart it if the secret comes from its environment.`,
    };
}
