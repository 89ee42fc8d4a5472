/** The state machine of a node: the store of `state-machine/kv/`, with the queues above it. */

import type { StateMachine } from './kv/apply.js';
import { QueueHooks } from './queues/hooks.js';
import { encodeResult, decodeResult } from './codec/results.js';
import { hasHeaderSession, type Command, type CommandResult, type Update } from './command.js';
import { definitionOf } from './commands.js';
import { fingerprintOf } from './fingerprint.js';
import { toStoredResult } from './stored-result.js';

/**
 * The results after which a request with a header session is tried again under the same number. Its
 * compares are the node's own, which then reads again, and leases may have ended by the next try.
 */
const RETRIED: ReadonlySet<CommandResult['status']> = new Set([
  'check-failed',
  'revision-mismatch',
  'leases-full',
]);

export const MACHINE: StateMachine<Command, CommandResult> = {
  definitionOf,
  fingerprintOf: (command: Update) =>
    hasHeaderSession(command) ? command.fingerprint : fingerprintOf(command),
  isFinal: (command, { status }) =>
    status !== 'expiry-backlog' && (!hasHeaderSession(command) || !RETRIED.has(status)),
  encodeResult: (result) => encodeResult(toStoredResult(result)),
  decodeResult,
  createHooks: (workingSet) => new QueueHooks(workingSet),
};
