import test, { type ExecutionContext } from 'ava';
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Config } from '../../configs/config.js';
import { configuresNode, readVariables } from '../../configs/sources/env-file.js';
import { readSystemdFile } from '../../configs/sources/systemd-file.js';
import { loadNodeConfig } from '../../configs/load.js';
import { ConfigError } from '../../configs/problem.js';
import { fileWith } from './fixture.js';

const FILE = `# Node Configuration
NODE_ID=1
NODE_ADDR=localhost:50051
CLUSTER_NODES=localhost:50051,localhost:50052,localhost:50053

# Timing Parameters
ELECTION_TIMEOUT_MIN=200        # milliseconds
ELECTION_TIMEOUT_MAX=400        # milliseconds
HEARTBEAT_INTERVAL=60           # milliseconds

# Gateway
GATEWAY_ADDR=0.0.0.0:8080
`;

function problems(t: ExecutionContext, text: string | Buffer, env: NodeJS.ProcessEnv = {}): string[] {
  const envFile = fileWith(t, text, 'node.env');
  const error = t.throws(() => loadNodeConfig({ envFile }, env, '/'), { instanceOf: ConfigError });
  return error.problems.map((problem) => problem.replaceAll(envFile, 'F'));
}

const addresses = (config: Config) => [
  config.raft.bindAddr,
  config.rpcAddr,
  config.httpAddr,
  config.advertisedHttpAddr,
];

test('a file of variables configures a node, with or without comments after values', (t) => {
  const envFile = fileWith(t, FILE, 'node.env');
  const first = loadNodeConfig({ envFile }, {}, '/');
  t.is(first.raft.nodeID, '1');
  t.deepEqual(new Set(addresses(first)), new Set(['localhost:50051']));
  t.deepEqual(first.raft.electionTimeoutMs, [200, 400]);
  t.is(first.raft.heartbeatIntervalMs, 60);
  t.regex(first.notes[0]!, /^read from .*node\.env: NODE_ID, NODE_ADDR, CLUSTER_NODES, .*GATEWAY_ADDR$/);
  const second = loadNodeConfig({ envFile }, { NODE_ID: '2', NODE_ADDR: 'localhost:50052' }, '/');
  t.deepEqual(new Set(addresses(second)), new Set(['localhost:50052']));
  t.deepEqual(second.cluster, first.cluster);
  t.deepEqual(
    first.cluster.peers.map(({ id, http }) => `${id} ${http}`),
    ['1 localhost:50051', '2 localhost:50052', '3 localhost:50053'],
  );
  t.true(second.notes[0]!.endsWith('; already set in the environment: NODE_ID, NODE_ADDR'));
});

test('variables of other programs may have any name', (t) => {
  const envFile = fileWith(t, `constructor=1\n${FILE}`, 'node.env');
  t.is(loadNodeConfig({ envFile }, {}, '/').raft.nodeID, '1');
  const config = fileWith(t, 'raft: { nodeID: "${constructor:-n1}" }', 'node.yaml');
  t.is(loadNodeConfig({ config }, {}, '/').raft.nodeID, 'n1');
});

test('comments that docker and systemd leave in the values are removed', (t) => {
  const env = {
    NODE_ID: '1   # this node',
    ELECTION_TIMEOUT_MAX: '400        # milliseconds',
    HEARTBEAT_INTERVAL: '# none',
  };
  const config = loadNodeConfig({}, env, '/');
  t.is(config.raft.nodeID, '1');
  t.deepEqual(config.raft.electionTimeoutMs, [150, 400]);
  t.is(config.raft.heartbeatIntervalMs, 50);
});

test('the environment overrides the file, with older names as well', (t) => {
  const envFile = fileWith(t, 'KV_NODE_ID=file\nKV_RAFT_ADDR=h:1\nKV_DATA_DIR=kept\n', 'x.env');
  const config = loadNodeConfig({ envFile }, { NODE_ID: 'own', NODE_ADDR: 'h:2' }, '/');
  t.deepEqual([config.raft.nodeID, config.raft.bindAddr, config.raft.dataDir], ['own', 'h:2', 'kept']);
});

test('a .env is used if it names a node and nothing else configures one', (t) => {
  const directory = dirname(fileWith(t, FILE, '.env'));
  t.is(loadNodeConfig({}, {}, directory).raft.nodeID, '1');
  t.is(loadNodeConfig({ id: '3' }, { NODE_ADDR: 'localhost:50053' }, directory).cluster.peers.length, 3);
  t.deepEqual(loadNodeConfig({ id: 'n1', listen: 'h:1' }, {}, directory).cluster.peers, []);
  t.true(configuresNode({}, directory));
  writeFileSync(`${directory}/.env`, 'HTTP_PORT: 3000\nSECRET="not closed\nPORT=3000\n');
  t.is(loadNodeConfig({ id: 'n1' }, {}, directory).httpAddr, '127.0.0.1:8080');
  t.false(configuresNode({ NODE_ID: ' ' }, directory));
  t.true(configuresNode({ KV_NODE_ID: 'a' }, directory));
  t.false(configuresNode({}, `${directory}/none`));
});

test("a node's .env in an unknown encoding is refused, and another program's is ignored", (t) => {
  const directory = dirname(fileWith(t, ''));
  for (const encoding of ['latin1', 'utf16le'] as const) {
    writeFileSync(`${directory}/.env`, `# Zürich\n${FILE}`, encoding);
    t.throws(() => loadNodeConfig({ id: '1' }, {}, directory), { message: /\.env.*save it as UTF-8/ });
    writeFileSync(`${directory}/.env`, '# Zürich\nPORT=3000\n', encoding);
    t.false(configuresNode({}, directory));
  }
});

test('a directory named .env, such as a virtual environment of Python, is ignored', (t) => {
  const directory = dirname(fileWith(t, ''));
  mkdirSync(`${directory}/.env`);
  t.is(loadNodeConfig({}, { NODE_ID: 'n1' }, directory).raft.nodeID, 'n1');
  t.false(configuresNode({}, directory));
});

test('all common formats of such files', (t) => {
  const nodeID = (text: string | Buffer) => {
    const envFile = fileWith(t, text, 'x.env');
    return loadNodeConfig({ envFile }, {}, '/').raft.nodeID;
  };
  t.is(nodeID('\ufeffNODE_ID=a\r\nHEARTBEAT_INTERVAL=10\r\n'), 'a');
  t.is(nodeID(Buffer.from('\ufeffNODE_ID=a\r\n', 'utf16le')), 'a');
  t.is(nodeID('HEARTBEAT_INTERVAL=10\rNODE_ID=a\r'), 'a');
  t.is(nodeID('export NODE_ID = "a" # remark\n'), 'a');
  t.is(nodeID('whatever\nNODE_ID=a\n'), 'a', 'a line that is none takes no other with it');
});

test('an invalid line is reported', (t) => {
  t.deepEqual(problems(t, 'NODE_ID: 1\n\nset NODE_ADDR=h:1\nHTTP_PORT\nWAL_DIR=“data”\nKV_PEERS="h:1\n'), [
    'F:1: NODE_ID: write NODE_ID=value',
    'F:3: NODE_ADDR: write NODE_ADDR=value',
    'F:4: HTTP_PORT: write HTTP_PORT=value',
    'F:5: WAL_DIR: has typographic quotes; use straight quotes, or none',
    'F:6: KV_PEERS: the value has no closing quote; add it on this line',
  ]);
  t.deepEqual(problems(t, 'NODE_ID=1\nHTTP_PORT=web\n'), [
    'F:2: HTTP_PORT: httpAddr: "web" is not a port number; use a number from 0 to 65535',
  ]);
  t.deepEqual(problems(t, Buffer.from('NODE_ID=1\n# für\n', 'latin1')), [
    "F: can't be read: it is not UTF-8 text (line 2); save it as UTF-8",
  ]);
});

test('a value that would be cut off or stay unexpanded is refused, if the node uses it', (t) => {
  const config = fileWith(t, 'raft: { nodeID: n1, dataDir: "${FOLDER}" }');
  const load = (text: string, env: NodeJS.ProcessEnv = {}) =>
    loadNodeConfig({ config, envFile: fileWith(t, text, 'x.env') }, env, '/').raft.dataDir;
  const message = /x\.env:1: FOLDER: a # would cut this value off/;
  t.throws(() => load('FOLDER=/srv/disk#2\n'), { message });
  // Some versions of Node.js read the file of --env-file themselves.
  t.throws(() => load('FOLDER=/srv/disk#2\n', { FOLDER: '/srv/disk' }), { message });
  t.is(load('FOLDER=/srv/disk#2\n', { FOLDER: '/other' }), '/other');
  t.is(load("FOLDER='/srv/disk#2'\nCOLOUR=red#1\nURL=${HOST}/x\n"), '/srv/disk#2');
  t.is(load('FOLDER=/srv/disk # the second\n'), '/srv/disk');
  for (const reference of ['${HOST}/x', '$FOLDER', '$S3_FOLDER', '$S3/x', '$DC'])
    t.throws(() => load(`FOLDER=/a\nKV_BACKUPS_TO=s3://bucket/${reference}\n`), {
      message: /x\.env:2: KV_BACKUPS_TO: variables in values are not expanded/,
    });
  const literal = [
    "KV_BACKUPS_TO='s3://bucket/${HOST}/x'",
    'KV_STORAGE_ENCRYPTION_KEY_COMMAND=cat $CREDENTIALS_DIRECTORY/key',
    'KV_CLUSTER_JOIN=["${HOST}:1"]',
    'KV_BACKUPS_S3_ACCESS_KEY_ID=id',
    'KV_BACKUPS_S3_SECRET_ACCESS_KEY=a-generated-secret-with-$Bc$d$1-in-it',
  ];
  t.is(load(['FOLDER=/a', ...literal].join('\n'), { HOST: 'h' }), '/a');
});

test('the advice about a # and the sample file hold under systemd too', (t) => {
  t.regex(
    problems(t, 'NODE_ID=n1\nKV_DATA_DIR=/srv/disk#2\n').join(),
    /single quotes, or move the comment to its own line/,
  );
  t.deepEqual(
    readSystemdFile('.env.example').map(({ name, value }) => [name, value]),
    readVariables('.env.example').map(({ name, text }) => [name, text]),
  );
});
