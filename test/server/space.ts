/**
 * Whether a node of a test has space, as the test says, and what it does about it, as a server
 * does.
 */

import type { SpaceStatus } from '../../api/types.js';
import type { Command } from '../../kv/command.js';
import type { NodeId } from '../../membership/configuration.js';
import type { StateStore } from '../../persistence/state-store.js';
import type { Node } from '../../server/node/node.js';
import type { Clock } from '../../server/common/ports.js';
import type { LeaderLink } from '../../server/service/parts.js';
import type { Space } from '../../server/service/writes/proposer.js';
import { SpaceGuard } from '../../server/node/maintenance/space-guard.js';
import { spaceHandover } from '../../server/node/maintenance/space-handover.js';
import { QuotaGuard } from '../../server/node/proposals/quota-guard.js';

export interface SpaceOptions {
  /** Whether a node has space for a command; by default it always has. */
  readonly refuses?: (id: NodeId, command: Command) => boolean;
  /** The leader keeps the quotas of prefixes, as a server does. */
  readonly keepsQuotas?: boolean;
}

interface SpaceParts {
  readonly id: NodeId;
  readonly node: Node;
  readonly store: StateStore;
  readonly clock: Clock;
  readonly link: LeaderLink;
}

const ANY_SET: Command = { op: 'set', key: 'k', value: Buffer.alloc(1) };

export function spaceOf(
  parts: SpaceParts,
  options: SpaceOptions,
): Space & { readonly status: () => SpaceStatus } {
  const { id, node, store, clock, link } = parts;
  const refuses = (command: Command): boolean => options.refuses?.(id, command) ?? false;
  const guard = new SpaceGuard({
    ...{ node, store, limits: { dataBytes: 0, freeBytes: 0 } },
    ...{ diskFreeBytes: () => Promise.resolve(0), unknown: () => undefined, full: () => undefined },
  });
  const quotas = new QuotaGuard({
    node,
    store,
    dataBytesMax: () => 0,
    full: () => undefined,
    waitingMax: { commands: 1000, bytes: Infinity },
    timeoutMs: 5000,
  });
  return {
    ...(options.keepsQuotas === true && { quotas }),
    refuses,
    isDecided: (command) => guard.isDecided(command),
    handOver: spaceHandover({ node, clock, link }),
    status: () => ({ shortOf: refuses(ANY_SET) ? 'disk' : null, freeBytes: null, dataBytes: null }),
  };
}
