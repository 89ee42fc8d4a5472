/** The variables that follow from the names of the settings. */

import { readFileSync } from 'node:fs';
import test from 'ava';
import { parse } from 'yaml';
import { findWarnings } from '../../configs/checks/warnings.js';
import { loadConfig, loadNodeConfig } from '../../configs/load.js';
import { isPlainObject } from '../../configs/tree.js';
import { fileWith, load, problemsOf } from './fixture.js';

const NODE = { KV_NODE_ID: 'n1' };
const SECRET = 'only-for-this-test';

function settingsIn(tree: unknown, prefix = ''): string[] {
  if (!isPlainObject(tree)) return [prefix.slice(1)];
  return Object.entries(tree).flatMap(([key, value]) => settingsIn(value, `${prefix}.${key}`));
}

test('every setting has a variable: KV_, and the words of its name in capitals', (t) => {
  const settings = settingsIn(parse(readFileSync('configs/default.yaml', 'utf8')));
  t.true(settings.includes('backups.s3.accessKeyId'));
  for (const setting of settings) {
    const words = setting.split(/\.|(?<=[a-z])(?=[A-Z])/);
    const name = `KV_${words.join('_').toUpperCase()}`;
    // No setting takes a control character, so each must complain about its variable.
    const [problem = ''] = problemsOf(t, undefined, { ...NODE, [name]: 'a\u0001b' });
    t.true(problem.startsWith(`environment ${name}: ${setting}`), problem);
  }
});

test('variables hold numbers, durations, words and lists as a file does', (t) => {
  const config = load(t, 'raft: { nodeID: n1, logLevel: error }', {
    KV_BACKUPS_TO: 's3://bucket/prefix',
    KV_BACKUPS_EVERY: '600',
    KV_ETCD_ADDR: ':2379',
    KV_LOG_LEVEL: 'debug',
    KV_PEER_SECRET: SECRET,
    KV_HTTP_FAST_PATH: 'false',
    KV_LIMITS_VALUE_BYTES: '2MiB',
    KV_RAFT_ELECTION_TIMEOUT: '400, 1s',
    KV_CLUSTER_JOIN: '[::1]:1,[::1]:2',
    KV_HTTP_CORS: '["https://a.example"]',
    KV_AUTH_CLIENTS: `[{ name: app, token: ${SECRET}, rights: read }]`,
    KV_STORAGE_ENCRYPTION_KEY_COMMAND: 'grep -v " #" keys',
  });
  t.like(config, {
    backups: { to: 's3://bucket/prefix', everyMs: 600_000 },
    etcd: { addr: ':2379' },
    raft: { logLevel: 'debug', electionTimeoutMs: [400, 1000] },
    http: { fastPath: false, cors: ['https://a.example'] },
    limits: { valueBytes: 2 * 1024 * 1024 },
    cluster: { join: ['[::1]:1', '[::1]:2'] },
    auth: { peerSecret: SECRET, clients: [{ name: 'app', rights: 'read' }] },
    storage: { encryption: { keyCommand: 'grep -v " #" keys' } },
  });
  t.deepEqual(findWarnings(config), []);
});

test('the full name of a variable wins over its short ones, but not from a file', (t) => {
  const env = { NODE_ID: 'old', KV_NODE_ID: 'short', KV_RAFT_NODE_ID: 'full', KV_CLUSTER_PEERS: 'full=h:1' };
  t.like(loadConfig(undefined, env), { raft: { nodeID: 'full', bindAddr: 'h:1' } });
  const envFile = fileWith(t, 'KV_RAFT_NODE_ID=file\nKV_SESSIONS_MAX=7\n', 'node.env');
  const config = loadNodeConfig({ envFile }, { NODE_ID: 'process' }, '/nowhere');
  t.like(config, { raft: { nodeID: 'process' }, sessions: { max: 7 } });
});

test('an invalid list in a variable is reported without its text', (t) => {
  t.deepEqual(problemsOf(t, undefined, { ...NODE, KV_AUTH_CLIENTS: `[{ token: ${SECRET} ]` }), [
    'environment KV_AUTH_CLIENTS: auth.clients: is not a valid YAML or JSON list; check its brackets and quotes',
  ]);
});

test('a variable that the file refers to is left to the file', (t) => {
  const file = 'raft: { nodeID: n1 }\nbackups: { to: "${KV_BACKUPS_TO}/${KV_STAGE:-test}" }';
  const config = load(t, file, { KV_BACKUPS_TO: 's3://bucket', KV_STAGE: 'live' });
  t.is(config.backups.to, 's3://bucket/live');
  t.deepEqual(findWarnings(config), []);
});

test('a variable within two edits of a setting is refused, unless it is empty or the file uses it', (t) => {
  t.deepEqual(
    problemsOf(t, undefined, { ...NODE, KV_BACKUP_TO: '/b', KV_PEERSECRET: SECRET, KV_PEER: 'x' }),
    [
      'environment KV_BACKUP_TO: is not a known variable; did you mean KV_BACKUPS_TO? Rename it, or unset it',
      'environment KV_PEERSECRET: is not a known variable; did you mean KV_PEER_SECRET? Rename it, or unset it',
      'environment KV_PEER: is not a known variable; did you mean KV_PEERS? Rename it, or unset it',
    ],
  );
  const file = 'raft: { nodeID: n1 }\nbackups: { to: "${KV_BACKUP_TO}" }';
  t.is(load(t, file, { KV_BACKUP_TO: '/b' }).backups.to, '/b');
  const others = { KV_BACKUP_TO: '', KV_MODE: 'x', KV_URL: 'x', KV_TOKENS: 'x', KV_BACKUP_DIR: '/b' };
  t.is(loadConfig(undefined, { ...NODE, ...others }).warnings.length, 5);
  t.notThrows(() => loadConfig(undefined, { KV_BACKUP_TO: '/b' }, {}, { withoutId: true }));
});

test('any other unknown KV_ variable gets a warning with the nearest name', (t) => {
  const env = { KV_VALUE_BYTES: '1', KV_REST_API_URL: 'x' };
  t.deepEqual(findWarnings(loadConfig(undefined, { ...NODE, ...env })), [
    'environment KV_VALUE_BYTES: is not a known variable and is ignored; did you mean KV_LIMITS_VALUE_BYTES?',
    'environment KV_REST_API_URL: is not a known variable and is ignored',
  ]);
  t.regex(
    findWarnings(loadConfig(undefined, { ...NODE, KV_PORT: '9000' })).join(),
    /KV_PORT: is not a known/,
  );
});

test('no warning for the variables of kv, or those that Kubernetes sets for a Service', (t) => {
  const ofService = (name: string) => ({
    [`${name}_SERVICE_HOST`]: '10.0.0.1',
    [`${name}_SERVICE_PORT`]: '8080',
    [`${name}_SERVICE_PORT_CLIENT`]: '8080',
    [`${name}_PORT`]: 'tcp://10.0.0.1:8080',
    [`${name}_PORT_8080_TCP`]: 'tcp://10.0.0.1:8080',
    [`${name}_PORT_8080_TCP_ADDR`]: '10.0.0.1',
    [`${name}_PORT_53_UDP_PROTO`]: 'udp',
  });
  const ofClients = ['KV_ENDPOINTS', 'KV_TOKEN', 'KV_CA', 'KV_CERT', 'KV_KEY', 'KV_HISTORY'];
  const env = {
    ...ofService('KV'),
    ...ofService('KV_HTTP'),
    ...Object.fromEntries(ofClients.map((name) => [name, 'x'])),
  };
  t.deepEqual(findWarnings(loadConfig(undefined, { ...NODE, ...env })), []);
});

test('kv-manager takes the variables of its section, and none of a node', (t) => {
  const env = { KV_MANAGER_DB_PATH: '/events.db', KV_SESSIONS_MAX: 'many' };
  t.is(loadConfig(undefined, env, {}, { withoutId: true }).manager.dbPath, '/events.db');
});
