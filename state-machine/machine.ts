/** The state machine of a node: the store of `state-machine/kv/`, with the queues above it. */

import type { StateMachine } from './kv/apply.js';
import { QueueHooks } from './queues/hooks.js';
import { encodeResult, decodeResult } from './codec/results.js';
import type { Command, CommandResult } from './command.js';
import { definitionOf } from './commands.js';
import { fingerprintOf } from './fingerprint.js';
import { toStoredResult } from './stored-result.js';

export const MACHINE: StateMachine<Command, CommandResult> = {
  definitionOf,
  fingerprintOf,
  encodeResult: (result) => encodeResult(toStoredResult(result)),
  decodeResult,
  createHooks: (workingSet) => new QueueHooks(workingSet),
};
