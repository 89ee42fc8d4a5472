/** Logs changes of the Raft status. */

import type { Logger } from 'pino';
import type { Config } from '../../configs/config.js';
import type { Configuration } from '../../membership/configuration.js';
import type { Credentials } from '../common/credentials.js';
import { explainElection } from '../node/explain-election.js';
import type { Node } from '../node/node.js';
import { configuredPeers, peersWarning, secretWarning } from './cluster/configured-peers.js';
import type { RaftStatus } from '../node/raft-status.js';
import type { NodeEvents } from '../node/options.js';
import { NEXT_INTERVAL, UNTIL_CHANGE } from '../node/scheduler.js';
import type { StartOptions } from './options.js';

export interface LogOptions {
  readonly config: Config;
  readonly logger: Pick<Logger, 'info' | 'warn' | 'error'>;
}

export function logRaftStatus(options: LogOptions, now: RaftStatus, before: RaftStatus): void {
  const { logger } = options;
  const { term, role, leader, configuration } = now;
  if (term !== before.term || role !== before.role || leader !== before.leader)
    logger.info(
      { event: eventTypeOf(now, before), term, role, leader, before: before.role },
      statusText(now),
    );
  if (configuration === before.configuration) return;
  const members = configuration.members.map(({ id, voter }) => ({ id, voter }));
  logger.info(
    { event: 'members-changed', members, outgoing: configuration.outgoing },
    `the members are ${members.map(({ id, voter }) => (voter ? id : `${id} (non-voting)`)).join(', ')}`,
  );
  const warning = (of: Configuration): string | undefined => peersWarning(options.config, of)?.text;
  const wasAlone = !hasOthers(options, before.configuration);
  if (wasAlone || warning(configuration) !== warning(before.configuration))
    warnAboutPeers(options, configuration);
}

/**
 * Warns if the configured peers are not members, or if only the disk knows the other members: if it
 * were lost, the node could only rejoin if its cluster called it in time.
 */
export function warnAboutPeers(options: LogOptions, configuration: Configuration): void {
  const { config, logger } = options;
  const members = configuration.members.map(({ id }) => id);
  const warning = peersWarning(config, configuration);
  if (warning !== undefined) logger.error({ event: 'peers-unknown', members }, warning.text);
  if (configuredPeers(config).length > 0 || !hasOthers(options, configuration)) return;
  logger.warn(
    { members },
    `${config.source} lists no other members: if this node loses its disk while the others can't reach it, it will start a new, empty cluster; list the others in cluster.peers or cluster.join`,
  );
}

/** Logs at every start, since three separate nodes are easily mistaken for a cluster of three. */
export function logIfAlone(options: LogOptions, configuration: Configuration): void {
  const { config, logger } = options;
  if (configuredPeers(config).length > 0 || hasOthers(options, configuration)) return;
  logger.info(
    `${config.raft.nodeID} is running as a single-node cluster: no other node has a copy of its data. To run several nodes, list all of them in cluster.peers on each node`,
  );
}

const SECRET_CHECK_INTERVAL_MS = 1000;

/** Logs whenever `auth.peerSecret` starts to be missing, also if another node enables `auth`. */
export function logMissingSecret(logger: LogOptions['logger'], credentials: Credentials, node: Node): void {
  let wasMissing = false;
  const check = (): number => {
    const warning = secretWarning(credentials, node.configuration);
    if (warning !== undefined && !wasMissing) logger.error(warning.text);
    wasMissing = warning !== undefined;
    return UNTIL_CHANGE;
  };
  check();
  node.schedule(SECRET_CHECK_INTERVAL_MS, check);
}

const ELECTION_CHECK_INTERVAL_MS = 1000;
/** The first warning comes after this many checks without a leader. */
const ELECTION_CHECKS_MIN = 3;
/** The pauses between warnings double, up to this many checks. */
const ELECTION_CHECKS_MAX = 60;

/** Logs why no leader is elected, for as long as there is none. */
export function logFailingElections(logger: Pick<Logger, 'warn'>, node: Node): void {
  let checks = 0;
  let warningCheck = ELECTION_CHECKS_MIN;
  node.schedule(ELECTION_CHECK_INTERVAL_MS, () => {
    if (node.raftStatus.leader !== undefined) {
      checks = 0;
      warningCheck = ELECTION_CHECKS_MIN;
      return UNTIL_CHANGE;
    }
    checks += 1;
    const reason = explainElection(node.state);
    if (reason !== undefined && checks >= warningCheck) {
      warningCheck = checks + Math.min(checks, ELECTION_CHECKS_MAX);
      logger.warn({ term: node.state.term }, `no leader has been elected yet: ${reason}`);
    }
    return NEXT_INTERVAL;
  });
}

function hasOthers({ config }: LogOptions, { members }: Configuration): boolean {
  return members.some(({ id }) => id !== config.raft.nodeID);
}

/** The type of the event for a change of term, role or leader. */
function eventTypeOf(now: RaftStatus, before: RaftStatus): string {
  if (now.role === 'leader') return 'election-won';
  if (now.role === 'candidate' || now.role === 'pre-candidate') return 'election-begun';
  if (now.leader !== undefined && now.leader !== before.leader) return 'leader-changed';
  return before.leader !== undefined && now.leader === undefined ? 'leader-lost' : 'term-changed';
}

function statusText({ role, leader, term }: RaftStatus): string {
  if (role === 'leader') return `is the leader in term ${term}`;
  return leader === undefined
    ? `has no known leader in term ${term}`
    : `is following ${leader} in term ${term}`;
}

/** @param changed called in addition to logging */
export function nodeEvents(
  options: Pick<StartOptions, 'config' | 'logger' | 'fatal'>,
  changed: NodeEvents['changed'],
): Omit<NodeEvents, 'applied' | 'handedOver'> {
  const { logger, fatal } = options;
  return {
    changed(now, before) {
      changed(now, before);
      logRaftStatus(options, now, before);
    },
    refused: (what) => logger.error({ what }, 'refused a message that violates the protocol'),
    unfit: (why) =>
      why === undefined
        ? logger.info({ event: 'disk-recovered' }, 'the disk is responding again')
        : logger.warn({ event: 'disk-slow', why }, 'this node is not healthy enough to be the leader'),
    invariantViolated: fatal,
  };
}
