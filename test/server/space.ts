/**
 * Whether a node of a test has space, as the test says, and what it does about it, as a server
 * does.
 */

import type { SpaceStatus } from '../../api/types.js';
import type { Command } from '../../kv/command.js';
import type { StateStore } from '../../persistence/state-store.js';
import type { Node } from '../../server/node/node.js';
import type { Clock } from '../../server/common/ports.js';
import type { LeaderLink } from '../../server/service/parts.js';
import type { Space } from '../../server/service/writes/proposer.js';
import { SpaceGuard } from '../../server/node/maintenance/space-guard.js';
import { spaceHandover } from '../../server/node/maintenance/space-handover.js';

interface SpaceParts {
  readonly node: Node;
  readonly store: StateStore;
  readonly clock: Clock;
  readonly link: LeaderLink;
  readonly refuses: (command: Command) => boolean;
}

const ANY_SET: Command = { op: 'set', key: 'k', value: Buffer.alloc(1) };

export function spaceOf(parts: SpaceParts): Space & { readonly status: () => SpaceStatus } {
  const { node, store, clock, link, refuses } = parts;
  const guard = new SpaceGuard({
    ...{ node, store, limits: { dataBytes: 0, freeBytes: 0 } },
    ...{ diskFreeBytes: () => Promise.resolve(0), unknown: () => undefined, full: () => undefined },
  });
  return {
    refuses,
    isDecided: (command) => guard.isDecided(command),
    handOver: spaceHandover({ node, clock, link }),
    status: () => ({ shortOf: refuses(ANY_SET) ? 'disk' : null, freeBytes: null, dataBytes: null }),
  };
}
