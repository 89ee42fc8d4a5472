import test from 'ava';
import { loadConfig } from '../../configs/load.js';
import { fileWith, load, refused } from './fixture.js';

const TEXT = 'httpAddr: "127.0.0.1:1"\nraft:\n  nodeID: n1\n  maxSnapshots: 7\n';

test('every encoding and line break of common editors', (t) => {
  const forms: readonly (string | Buffer)[] = [
    `\ufeff${TEXT}`,
    Buffer.from(`\ufeff${TEXT}`, 'utf16le'),
    Buffer.from(`\ufeff${TEXT}`, 'utf16le').swap16(),
    TEXT.replaceAll('\n', '\r\n'),
    TEXT.replaceAll('\n', '\r'),
    TEXT.replace(': "', ':\u00a0"').replace('  nodeID', '\u00a0 nodeID'),
  ];
  for (const name of ['node.yml', 'NODE.JSON', 'node']) {
    for (const form of forms) {
      const config = loadConfig(fileWith(t, form, name), {});
      t.deepEqual([config.httpAddr, config.raft.nodeID, config.raft.maxSnapshots], ['127.0.0.1:1', 'n1', 7]);
    }
  }
});

test('UTF-16 without a byte order mark is refused, with the remedy', (t) => {
  for (const form of [Buffer.from(TEXT, 'utf16le'), Buffer.from(TEXT, 'utf16le').swap16()])
    t.throws(() => loadConfig(fileWith(t, form), {}), { message: /byte order mark; save it as UTF-8/ });
});

test('JSON with comments and trailing commas', (t) => {
  const text = `// the cluster
{
  /* a node
     of three */
  "httpAddr": "127.0.0.1:1", // http://127.0.0.1:1
  "raft": { "nodeID": "n1", "dataDir": "a//b/*c*/", "maxSnapshots": 7, },
}
`;
  const { httpAddr, raft } = load(t, text);
  t.deepEqual([httpAddr, raft.dataDir, raft.maxSnapshots], ['127.0.0.1:1', 'a//b/*c*/', 7]);
});

test('ids to which a spreadsheet added a decimal point are read without it', (t) => {
  t.is(load(t, '{"nodes": [{"id": 1.0, "rpcAddr": "h:1"}]}', {}, { id: '1' }).cluster.peers.length, 1);
  t.is(load(t, 'raft: { nodeID: 1.5 }').raft.nodeID, '1.5');
});

test('errors that only the author can fix are refused with the cause', (t) => {
  t.deepEqual(refused(t, 'raft:\n\tnodeID: n1\n'), [
    'F:2:1: this line is indented with a tab, which YAML does not allow; use spaces',
  ]);
  t.deepEqual(refused(t, `\`\`\`yaml\n${TEXT}\`\`\`\n`), [
    'F:1:1: this is a Markdown fence; remove the line',
  ]);
  t.deepEqual(refused(t, 'raft:\n  nodeID: n1\n  dataDir: “data”\n'), [
    'F:3:3: raft.dataDir: has typographic quotes; use straight quotes, or none',
  ]);
  t.deepEqual(refused(t, Buffer.from('# ok\n# für\n', 'latin1')), [
    "F: can't be read: it is not UTF-8 text (line 2); save it as UTF-8",
  ]);
  t.deepEqual(refused(t, '\0\0\0\0'), [
    "F: can't be read: it contains NUL characters, so it is binary, UTF-32, or UTF-16 without a byte order mark; save it as UTF-8",
  ]);
});

test('an empty file is refused, whatever the flags are', (t) => {
  for (const text of ['', '\n', '# only a remark\n'])
    t.deepEqual(refused(t, text, {}, { id: 'n1' }), [
      'F:1:1: contains no settings; add some, or start without --config',
    ]);
});
