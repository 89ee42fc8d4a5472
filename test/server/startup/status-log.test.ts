import test from 'ava';
import { configuration } from '../../../membership/configuration.js';
import type { RaftStatus } from '../../../server/node/raft-status.js';
import type { LogOptions } from '../../../server/startup/status-log.js';
import { logRaftStatus, warnAboutPeers } from '../../../server/startup/status-log.js';
import { loadConfig } from '../../../configs/load.js';

/** The Raft status of n1 with these members. */
function statusWith(...ids: readonly string[]): RaftStatus {
  const members = ids.map((id) => ({
    ...{ id, incarnation: `of ${id}`, raft: 'h:1', rpc: 'h:2', http: 'h:3' },
    voter: true,
  }));
  return {
    term: 1,
    role: 'leader',
    leader: 'n1',
    leaderlessSinceTick: undefined,
    configuration: configuration('c1', members),
  };
}

/** The options of n1 with these variables instead of a file, and the warnings that it logged. */
function logOptions(env: NodeJS.ProcessEnv): LogOptions & { readonly warnings: unknown[] } {
  const warnings: unknown[] = [];
  const logger = {
    info: () => undefined,
    warn: (_: unknown, text?: unknown) => void warnings.push(text),
    error: (_: unknown, text?: unknown) => void warnings.push(text),
  };
  return { config: loadConfig(undefined, { KV_NODE_ID: 'n1', ...env }), logger, warnings };
}

test('a node whose file lists no others warns once, when its cluster has others', (t) => {
  const n1 = logOptions({});
  warnAboutPeers(n1, statusWith('n1').configuration);
  t.deepEqual(n1.warnings, []);
  logRaftStatus(n1, statusWith('n1', 'n2'), statusWith('n1'));
  logRaftStatus(n1, statusWith('n1', 'n2', 'n3'), statusWith('n1', 'n2'));
  t.is(n1.warnings.length, 1);
  t.regex(String(n1.warnings[0]), /lists no other members.* cluster\.peers or cluster\.join/);
  const again = logOptions({});
  warnAboutPeers(again, statusWith('n1', 'n2').configuration);
  t.is(again.warnings.length, 1);
});

test('a node whose file lists others does not warn', (t) => {
  for (const env of [{ KV_PEERS: 'n1=h:1,n2=h:2' }, { PEER_URLS: 'http://h:1' }]) {
    const n1 = logOptions(env);
    warnAboutPeers(n1, statusWith('n1').configuration);
    t.is(n1.warnings.length, 1);
    t.regex(
      String(n1.warnings[0]),
      /only member of its cluster c1, although .* lists (n2|http:\/\/h:1): .*restart them/,
    );
    n1.warnings.length = 0;
    logRaftStatus(n1, statusWith('n1', 'n2'), statusWith('n1'));
    warnAboutPeers(n1, statusWith('n1', 'n2').configuration);
    t.deepEqual(n1.warnings, []);
  }
  const more = logOptions({ KV_PEERS: 'n1=h:1,n2=h:2,n9=h:9' });
  logRaftStatus(more, statusWith('n1', 'n2', 'n3'), statusWith('n1', 'n2'));
  t.deepEqual(more.warnings, [], 'it has warned already');
  warnAboutPeers(more, statusWith('n1', 'n2').configuration);
  t.regex(String(more.warnings[0]), /lists n9 in cluster\.peers, but they are not members of cluster c1/);
  const alone = logOptions({ KV_PEERS: 'n1=h:1' });
  warnAboutPeers(alone, statusWith('n1', 'n2').configuration);
  t.is(alone.warnings.length, 1, 'its own name is no help');
});
