/**
 * `npm run test:nodes [-- major ...]`, part of `npm test`: tests what depends on the release of
 * Node.js (storage engines, start of a node and of `npm start`, import and require of the client)
 * under every supported release other than the running one. Then checks that they can take over a
 * cluster whose data Node.js 20 wrote with RocksDB. The releases are downloaded from the npm
 * registry and kept in node_modules.
 */
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import path from 'node:path';
import { installRocksDB, npmCommand, prepare, ROOT, run } from '../prepare.mjs';

const MAJORS = ['20', '22', '24', '26'];
/** The last release that RocksDB's binary works with. */
const WITH_ROCKSDB = '20';

const running = process.versions.node.split('.', 1)[0];
const majors = process.argv.length > 2 ? process.argv.slice(2) : MAJORS.filter((major) => major !== running);
const CACHE = path.join(ROOT, 'node_modules/.cache/nodes');
const packageName = `node-${process.platform}-${process.arch}`;

/** The path of that release; undefined if it can't be installed. */
async function nodeOf(major) {
  if (major === running) return process.execPath;
  const home = path.join(CACHE, major);
  const node = path.join(home, 'node_modules', packageName, 'bin/node');
  if (!existsSync(node)) {
    const flags = ['--no-save', '--no-package-lock', '--prefer-offline', '--loglevel=error'];
    const code = await run(npmCommand(['install', '--prefix', home, ...flags, `${packageName}@${major}`]));
    if (code !== 0) return undefined;
  }
  return node;
}

async function passes(major) {
  const node = nodes.get(major);
  const version = spawnSync(node, ['--version'], { encoding: 'utf8' }).stdout.trim();
  console.log(`\n== Node.js ${version}`);
  const ava = path.join(ROOT, 'node_modules/ava/entrypoints/cli.mjs');
  const env = {
    ...process.env,
    // Child processes that are found through PATH must use the same release.
    PATH: `${path.dirname(node)}${path.delimiter}${process.env.PATH}`,
    // Saves a tenth of the CPU time.
    NODE_COMPILE_CACHE: path.join(CACHE, 'compiled'),
  };
  return (await run([node, ava, '--config', 'ava-nodes.config.js'], { env })) === 0;
}

/** Each of the other releases runs one node. */
async function takesOverRocksDB() {
  nodes.set(running, process.execPath);
  const others = [...nodes].filter(([major]) => major !== WITH_ROCKSDB).map(([, node]) => node);
  if (others.length === 0) return true;
  console.log('\n== data stored with RocksDB');
  await installRocksDB();
  const writer = await nodeOf(WITH_ROCKSDB);
  const program = path.join(ROOT, 'dist/test/integration/engine-change.js');
  return writer !== undefined && (await run([writer, program, writer, ...others])) === 0;
}

await prepare();
const failed = [];
/** Downloaded concurrently, since that needs little CPU time. */
const paths = await Promise.all(majors.map(nodeOf));
const nodes = new Map(majors.map((major, at) => [major, paths[at]]).filter(([, node]) => node !== undefined));
for (const major of majors) {
  if (!nodes.has(major))
    console.log(`FAILED ${packageName}@${major} can't be installed from the npm registry`);
  if (!nodes.has(major) || !(await passes(major))) failed.push(major);
}
if (!(await takesOverRocksDB())) failed.push('RocksDB');
const verdict =
  failed.length === 0 ? `passed under ${majors.join(', ')}` : `FAILED under ${failed.join(', ')}`;
console.log(`\nNode.js: ${verdict}`);
process.exitCode = failed.length === 0 ? 0 : 1;
