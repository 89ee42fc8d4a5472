/** A removed node redirects its clients to the leader before it exits: they may know no other. */

import { setTimeout as delay } from 'node:timers/promises';
import { z } from 'zod';
import type { LeaderHint } from '../../../api/errors.js';
import type { Credentials } from '../../common/credentials.js';
import type { Node } from '../../node/node.js';
import { askStatus } from '../../rpc/ask-status.js';
import type { StoreService } from '../../service/store-service.js';

const ATTEMPT_TIMEOUT_MS = 300;
/** The others may have to elect a leader first. */
const SEARCH_MS = 1500;
const RETRY_MS = 50;
/** How long the node stays up to redirect clients. */
const LINGER_MS = 1500;

const statusSchema = z.object({ leader: z.object({ id: z.string(), http: z.string() }).nullable() });

export async function redirectClients(
  credentials: Credentials,
  { configuration, state }: Node,
  service: StoreService,
): Promise<void> {
  const others = configuration.members.filter(({ id }) => id !== state.id);
  const deadlineMs = performance.now() + SEARCH_MS;
  let leader: LeaderHint | undefined;
  while (leader === undefined && performance.now() < deadlineMs) {
    const hints = await Promise.all(others.map(({ http }) => fetchLeader(http, credentials)));
    leader = hints.find((hint) => hint !== undefined);
    if (leader === undefined) await delay(RETRY_MS);
  }
  service.redirectClients(leader);
  await delay(LINGER_MS);
}

async function fetchLeader(http: string, credentials: Credentials): Promise<LeaderHint | undefined> {
  try {
    return statusSchema.parse(await askStatus(http, credentials, ATTEMPT_TIMEOUT_MS)).leader ?? undefined;
  } catch {
    return undefined;
  }
}
