/**
 * `npm run test:etcd [-- LIST…]`: the same commands of etcdctl (the lists of `test/etcd/steps.ts`),
 * and the operations of the npm client `etcd3`, on three nodes of etcd and of quorumkv. Needs
 * `etcd` and `etcdctl` on the PATH; the client is installed into a temporary directory.
 */
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { npmCommand, prepare, ROOT, run, temporaryFolder } from '../prepare.mjs';

const CLIENT = 'etcd3';
const wanted = process.argv.slice(2);
const lists = wanted.filter((name) => name !== CLIENT);

await prepare();
if (wanted.length === 0 || lists.length > 0) {
  const compare = path.join(ROOT, 'dist/test/etcd/compare.js');
  if ((await run([process.execPath, compare, ...lists])) !== 0) process.exitCode = 1;
}
if (wanted.length === 0 || wanted.includes(CLIENT)) await testClient();

async function testClient() {
  const { startProduct } = await import('../../dist/bench/systems/cluster.js');
  const { etcd, quorumkvAsEtcd } = await import('../../dist/bench/systems/etcd.js');
  const directory = temporaryFolder('etcd3');
  writeFileSync(path.join(directory, 'package.json'), '{}');
  const install = ['install', '--prefix', directory, '--ignore-scripts', '--loglevel=error', `${CLIENT}@1`];
  if ((await run(npmCommand(install))) !== 0) throw new Error(`${CLIENT} could not be installed`);
  for (const product of [etcd, quorumkvAsEtcd]) {
    const cluster = await startProduct(product, 3, directory);
    try {
      console.log(`${CLIENT} on ${product.name}:`);
      const suite = path.join(ROOT, 'test/etcd/client-suite.mjs');
      const hosts = cluster.nodes.map(({ http }) => http);
      if ((await run([process.execPath, suite, directory, ...hosts])) !== 0) process.exitCode = 1;
    } finally {
      await cluster.stop();
    }
  }
}
